import { type Sluice, SluiceError } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { fetchCommitted, fetchStableOffset } from '../../workload/transactions/committed-reads.js'
import {
  DUE_PER_ROUND,
  EVENTS_PER_ROUND,
  KAFKA_GROUP,
  LEDGER,
  produceBatch,
  REPEATABLE,
  type Round,
} from './content.js'
import { type ClusterClients, WAIT_MS } from './cluster-clients.js'
import type { BrokerStorage } from './storage.js'

const POLL_MS = 250
const JOB_STATES = ['delayed', 'retrying', 'completed', 'failed', 'cancelled'] as const

/** A request whose result is the same on every intact copy of the fixture, however often it is sent. */
export interface Probe {
  readonly name: string
  /** Matches the JSON of the intact result, which proves that the fixture has what the probe is for. */
  readonly shows: RegExp
  /** Kafka's errors have no message that could name the damage. */
  readonly isKafka?: true
  read(): Promise<unknown>
}

export function clientProbes(cluster: ClusterClients, rounds: readonly Round[]): Probe[] {
  const { sluice } = cluster
  const probe = (name: string, shows: RegExp, read: Probe['read']): Probe => ({ name, shows, read })
  const get = (path: string, field: string, shows: RegExp): Probe =>
    probe(path, shows, async () => (await sluice.request('GET', path))[field])
  const isAccepted = (key: string): Promise<boolean> =>
    cluster
      .client(key)
      .request('GET', '/topics')
      .then(
        () => true,
        (error: unknown) => {
          if (error instanceof SluiceError && error.code === 'UNAUTHENTICATED') return false
          throw error
        },
      )
  const kafkaProbes = [
    probe('committed offset', /^[1-9]/, () => fetchStableOffset(cluster.kafka(), KAFKA_GROUP, LEDGER)),
    probe(
      'Kafka fetch',
      /commit 1/,
      async () => (await fetchCommitted(cluster.kafka(), { ...LEDGER, offset: 2 }, 0)).messages[0],
    ),
    ...rounds.map(({ number, kafkaBatch }) =>
      probe(`producer sequence ${number}`, /^\d$/, () => produceBatch(cluster.kafka(), kafkaBatch)),
    ),
  ]
  return [
    probe('messages', /event 1\.0.*event 2\.29/, () =>
      consume(sluice, 'events', rounds.length * EVENTS_PER_ROUND),
    ),
    probe('compacted topic', /^\["6 price 1\.6.*price 2\.8/, () => consume(sluice, 'prices')),
    probe('transactions', /^(?!.*(abort|open)).*commit 1.*commit 2/, () => browse(sluice, 'ledger')),
    probe('dead letters', /^\["0 fail","2 fail"\]/, () => browse(sluice, 'dead')),
    probe('partitions', /message 2\.23/, () => browse(sluice, 'shrunk')),
    probe('released delays', /"0 reminder 1\.0.*"5 reminder 2\.2"\]/, () =>
      released(sluice, rounds.length * DUE_PER_ROUND),
    ),
    probe(
      'new message',
      /^60$/,
      async () => (await sluice.publish('events', 'new', { dedupKey: 'new' })).offset,
    ),
    probe('cursor', /^14$/, async () => {
      const { partitions } = await sluice.request(
        'GET',
        `/consumer/lag?topic=events&consumer_id=${rounds[0]!.readerId}`,
      )
      return (partitions as { cursor: number }[])[0]!.cursor
    }),
    probe('priorities', /priority 2/, () => mostUrgent(sluice)),
    probe('schedules', /report-1.*report-2/, () => sluice.schedules('jobs')),
    get('/topics/jobs/scheduled', 'messages', /kept-1.*kept-2/),
    get('/topics/jobs/sources', 'sources', /outbox-1.*outbox-2/),
    get('/topics', 'details', /ledger/),
    get('/groups', 'groups', /workers/),
    get('/access-keys', 'access_keys', /valid-2/),
    get('/audit-events?order=oldest&limit=10', 'audit_events', /events/),
    ...['jobs', 'prices', 'shrunk'].map((topic) =>
      probe(`offsets of ${topic}`, /"end":[1-9]/, () => sluice.listOffsets(topic)),
    ),
    ...JOB_STATES.map((state) =>
      probe(`${state} jobs`, new RegExp(state), () => collect(sluice.jobs('jobs', { state }))),
    ),
    ...rounds.flatMap(({ number, jobIds, eventTimes, keys }) => [
      probe(`valid key ${number}`, /true/, () => isAccepted(keys.valid)),
      probe(`revoked key ${number}`, /false/, () => isAccepted(keys.revoked)),
      ...jobIds.map((id, n) =>
        probe(`job ${number}.${n}`, n === 0 ? /"result":"result/ : /state/, () =>
          sluice.job({ topic: 'jobs', id }).status(),
        ),
      ),
      ...eventTimes.map((time) =>
        get(`/topics/events/messages?time=${time}&max_messages=1`, 'messages', /event/),
      ),
      ...Object.entries(REPEATABLE).map(([name, publish]) =>
        probe(`${name} ${number}`, /"duplicate":true/, () => publish(sluice, number)),
      ),
    ]),
    ...kafkaProbes.map((one) => ({ ...one, isKafka: true as const })),
  ]
}

/** The tables and views that users can query with SQL. They follow the cluster's state with a delay. */
const SQL_VIEWS = [
  `SELECT partition, message_offset, value FROM messages WHERE topic IN ('events', 'jobs', 'ledger', 'dead', 'prices', 'reminders')`,
  `SELECT * FROM scheduled`,
  `SELECT * FROM finished_jobs`,
  `SELECT name FROM topics`,
  `SELECT group_id FROM partitions`,
  `SELECT * FROM replicas`,
  `SELECT id FROM brokers`,
  `SELECT id FROM producers ORDER BY id LIMIT 1000`,
  `SELECT id FROM consumers WHERE group_name IS NOT NULL`,
]

/** Returns a count and a digest of each view. */
export async function readViews(storage: BrokerStorage): Promise<Record<string, string>> {
  const rows = await storage.select<{ n: number; digest: string }>(
    SQL_VIEWS.map(
      (view, n) =>
        `SELECT ${n} AS n, concat(count(*), ' rows, ', md5(string_agg(v::text, '' ORDER BY v::text))) AS digest FROM (${view}) v`,
    ).join(' UNION ALL '),
  )
  return Object.fromEntries(rows.map(({ n, digest }) => [/FROM (\w+)/.exec(SQL_VIEWS[n]!)![1]!, digest]))
}

async function consume(sluice: Sluice, topic: string, countMax = Infinity): Promise<string[]> {
  const messages: string[] = []
  for await (const { offset, text } of sluice.subscribe(topic, { from: 'earliest', follow: false }))
    if (messages.push(`${offset} ${text}`) === countMax) break
  return messages
}

/** Returns the first job that a new consumer receives. */
async function mostUrgent(sluice: Sluice): Promise<string | undefined> {
  const topic = 'ranked'
  const { consumer_id } = await sluice.request('POST', '/consumer/register', { topic, ack: 'each' })
  const { messages } = await sluice.request('POST', '/consumer/consume', {
    consumer_id,
    topic,
    max_messages: 1,
  })
  return (messages as { message: string }[])[0]?.message
}

async function browse(sluice: Sluice, topic: string): Promise<string[]> {
  const { messages } = await sluice.request('GET', `/topics/${topic}/messages`)
  return (messages as { offset: number; message: string }[]).map(
    ({ offset, message }) => `${offset} ${message}`,
  )
}

async function released(sluice: Sluice, dueCount: number): Promise<string[]> {
  for (let waitedMs = 0; waitedMs <= WAIT_MS; waitedMs += POLL_MS) {
    const { count } = await sluice.request('GET', '/topics/reminders/scheduled')
    const messages = await browse(sluice, 'reminders')
    // The count omits the messages whose release is in flight.
    if (count === 0 && (messages.length >= dueCount || waitedMs === WAIT_MS)) return messages
    await delay(POLL_MS)
  }
  throw new Error('the due messages are not released')
}

async function collect<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all: Item[] = []
  for await (const item of items) all.push(item)
  return all
}
