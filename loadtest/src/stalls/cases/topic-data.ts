import type { ResponseOf } from '@sluice/contracts'
import { Failure, persistently, verified } from '../failure.js'
import type { Fields } from '../http-client.js'
import type { Site } from '../site.js'

export interface Data {
  readonly topic: string
  /** The number of messages, or of whatever else the data consists of. */
  readonly count: number
  /** The fields that identify the group `workers` in a consumer's requests. */
  readonly member: Fields
  /** Job ids, or the ids of whatever else the data consists of. */
  readonly ids: readonly string[]
  readonly ackIds: readonly string[]
  readonly hasSchedule?: true
}

export type Fixture<Result = Data> = (site: Site, requestCount: number) => Promise<Result>

export const GROUP = 'workers'
/** Only one message of a topic has this text in its value, key and header `kind`, so a search must read all of them. */
export const NEEDLE = 'needle'
export const HOUR_MS = 3_600_000
const REQUEST_BYTES = 1_000_000
const REQUEST_MESSAGES = 5000
const WEBHOOK_BYTES_MAX = 800_000
const LEASES_MAX = 10_000
export const ERROR = {
  error: 'connect ECONNREFUSED '.repeat(5),
  stack: '    at send (mailer.js:17:3)\n'.repeat(15),
}

/** Data that is created once, for the cases that do not use it up. */
export function shared<Result>(fixture: Fixture<Result>): (site: Site) => Promise<Result> {
  const create = (site: Site): Promise<Result> => fixture(site, site.requestCount)
  return (site) => site.share(create)
}

export const range = <Item>(count: number, itemOf: (index: number) => Item): Item[] =>
  Array.from({ length: count }, (_, index) => itemOf(index))

/** A webhook's JSON body inside a JSON string. */
export function webhook(bytes: number, state = 'paid'): string {
  const lines = range(Math.ceil(bytes / 54), (id) => ({ id, sku: 'A-17', state: 'paid' }))
  return JSON.stringify({ body: JSON.stringify(lines), state })
}

export const webhookBytes = ({ size }: Site): number => Math.min(size * 160, WEBHOOK_BYTES_MAX)

export const MANY_HEADERS = Object.fromEntries(range(99, (index) => [`x-header-${index}`, `value-${index}`]))

/** There is a key for each request of a burst, and a key has about five jobs of a queue. */
export function job(site: Site, index: number): Fields {
  const kind = index % 2 === 0 ? 'mail' : 'report'
  const message = JSON.stringify({ index, kind, text: '"quoted" '.repeat(10) })
  return { message, key: `key-${index % site.countOf(0.2)}`, headers: { kind } }
}

const needle = { message: NEEDLE, key: NEEDLE, headers: { kind: NEEDLE }, dedup_key: NEEDLE }

export async function queue(site: Site, settings: Fields = {}, group: Fields = {}): Promise<Data> {
  const topic = await site.createTopic(settings)
  const request = { topic, group: GROUP, ack: 'each', start: 'earliest', lease_ms: HOUR_MS, ...group }
  const { consumer_id } = await persistently(() => site.http.send('registerConsumer', request))
  return { topic, count: 0, member: { topic, consumer_id }, ids: [], ackIds: [] }
}

/** Publishes in large batches. */
export async function filled(
  site: Site,
  data: Data,
  count: number,
  messageOf: (index: number) => Fields,
): Promise<Data> {
  const { topic } = data
  const ids: string[] = []
  const step = Math.min(Math.ceil(REQUEST_BYTES / JSON.stringify(messageOf(0)).length), REQUEST_MESSAGES)
  for (let from = 0; from < count; from += step) {
    const messages = range(Math.min(step, count - from), (index) => messageOf(from + index))
    const response = await persistently(() => site.http.send('publish', { topic, messages }))
    for (const one of (response as unknown as { messages: readonly Readonly<Record<string, string>>[] })
      .messages)
      ids.push(one['job_id'] ?? `${one['partition']}:${one['offset']}:${one['timestamp']}`)
  }
  return { ...data, count, ids }
}

export async function jobs(
  site: Site,
  group: Fields = {},
  fields: (index: number) => Fields = () => ({}),
): Promise<Data> {
  return filled(site, await queue(site, {}, group), site.countOf(1), (index) => ({
    ...job(site, index),
    ...fields(index),
  }))
}

/** Leases `count` jobs, and passes each page's ack ids to `settle`. */
export async function consumed(
  site: Site,
  data: Data,
  settle?: (ackIds: readonly string[]) => Promise<unknown>,
  count = data.count,
): Promise<Data> {
  const ackIds: string[] = []
  while (ackIds.length < count) {
    const request = { ...data.member, max_messages: Math.min(count - ackIds.length, 1000), wait_ms: 1000 }
    const page = await persistently(async () => {
      const response = await site.http.send('consumeByBody', request)
      const { messages } = response as Extract<ResponseOf<'consumeByBody'>, { messages: unknown }>
      verified(messages.length)
      return messages.map(({ ack_id }) => ack_id!)
    })
    ackIds.push(...page)
    if (settle !== undefined) await persistently(() => settle(page))
  }
  return { ...data, count, ackIds }
}

/** Returns the sum of the partitions' first or next offsets. */
export async function offsetSum(site: Site, topic: string, field: 'start' | 'end'): Promise<number> {
  const { partitions } = await site.http.send('listPartitions', { topic })
  return partitions.reduce((sum, partition) => sum + (partition[field] ?? 0), 0)
}

/** Waits for a dead letter of each job, and takes a step before each check. */
export async function deadLettered(site: Site, data: Data, step?: () => Promise<unknown>): Promise<Data> {
  const topic = `${data.topic}.dead`
  await persistently(async () => {
    await step?.()
    const count = await offsetSum(site, topic, 'end').catch((error: unknown) => {
      if (error instanceof Failure && error.code === 'TOPIC_NOT_FOUND') return 0
      throw error
    })
    verified(count, data.count)
  })
  // A job has failed only once its partition has confirmed the dead letter.
  await persistently(async () => verified(Number((await site.http.send('lag', data.member)).lag === 0)))
  return data
}

export const empty: Fixture = (site) => queue(site)
export const waiting: Fixture = (site) => jobs(site)

export const active: Fixture = async (site) => {
  const data = await jobs(site)
  return consumed(site, data, undefined, Math.min(data.count, LEASES_MAX))
}

export const retrying: Fixture = async (site) => {
  const data = await jobs(site)
  const nack = (ack_ids: readonly string[]) =>
    site.http.send('nack', { ...data.member, ack_ids, delay_ms: HOUR_MS, ...ERROR })
  return consumed(site, data, nack, Math.min(data.count, LEASES_MAX))
}

export const resultsOf = (ackIds: readonly string[]): Fields =>
  Object.fromEntries(ackIds.map((id) => [id, { body: JSON.stringify({ id, sent: true }) }]))

async function complete(site: Site, data: Data): Promise<Data> {
  return consumed(site, data, (ack_ids) =>
    site.http.send('acknowledge', { ...data.member, ack_ids, results: resultsOf(ack_ids) }),
  )
}

export const completed: Fixture = async (site) => complete(site, await jobs(site))

export const failed: Fixture = async (site) => {
  const data = await jobs(site, { max_deliveries: 1 })
  await consumed(site, data, (ack_ids) => site.http.send('nack', { ...data.member, ack_ids, ...ERROR }))
  return deadLettered(site, data)
}

export function expire(site: Site, data: Data): Promise<Data> {
  return deadLettered(site, data, () => site.http.send('consumeByBody', { ...data.member, max_messages: 1 }))
}

export const overdue = (site: Site, group: Fields = {}): Promise<Data> =>
  jobs(site, group, () => ({ expires_in_ms: 1 }))
export const expired: Fixture = async (site) => expire(site, await overdue(site))

export const delayed: Fixture = async (site) => ({
  ...(await jobs(site, {}, (index) => ({ delay_ms: HOUR_MS + index, schedule_id: `id-${index}` }))),
  hasSchedule: true,
})

export const deadLettersOf =
  (fixture: Fixture): Fixture =>
  async (site, requestCount) => {
    const data = await fixture(site, requestCount)
    return { ...data, topic: `${data.topic}.dead` }
  }

export const schedules = shared(async (site) => {
  const data = await queue(site)
  const ids = range(site.countOf(0.2), (index) => `schedule-${index}`)
  await site.seed(ids.length, (index) =>
    site.http.send('setSchedule', { ...nightly(index), topic: data.topic }),
  )
  return { ...data, count: ids.length, ids, hasSchedule: true } as const
})

export const nightly = (index: number): Fields => ({
  schedule_id: `schedule-${index}`,
  cron: `${index % 60} 3 29 2 *`,
  time_zone: 'Europe/Berlin',
  message: 'report',
})

/** Large batches of dead letters, from which some have been erased by a retry. */
export const erased = shared(async (site, requestCount) => {
  const data = await failed(site, requestCount)
  const retried = data.ids.filter((_, index) => index % Math.ceil(data.count / 20) === 1)
  for (const job_id of retried) await site.http.send('retryJob', { topic: data.topic, job_id })
  return { ...data, topic: `${data.topic}.dead`, count: data.count - retried.length }
})

export const webhooks = shared(async (site) => {
  const message = webhook(webhookBytes(site))
  const messageOf = (index: number): Fields =>
    index === 16 ? needle : { message, key: `key-${index}`, partition: index + 1 }
  return filled(site, await queue(site, { partitions: 16 }), 17, messageOf)
})

export const delayedWebhooks = shared(async (site) => {
  const message = webhook(webhookBytes(site))
  const messageOf = (index: number): Fields => ({
    ...(index === 16 ? needle : { message }),
    delay_ms: HOUR_MS + 1000 * index,
  })
  return { ...(await filled(site, await queue(site), 17, messageOf)), hasSchedule: true as const }
})

export const headers = shared(async (site) => {
  const count = Math.ceil(site.size / 2)
  const messageOf = (index: number): Fields =>
    index === count >> 1 ? needle : { ...job(site, index), headers: MANY_HEADERS }
  return filled(site, await queue(site), count, messageOf)
})

export const backlog = shared(async (site) => {
  const count = site.size * 20
  const messageOf = (index: number): Fields =>
    index === count >> 1
      ? needle
      : { ...job(site, index), ...(index % 10 === 0 && { dedup_key: `dedup-${index}` }) }
  return filled(site, await queue(site, { partitions: 2 }), count, messageOf)
})

/** Scattered priorities, and limits that differ between neighbours, so that no two jobs share a lease. */
const jobOptions = (index: number): Fields => ({
  priority: (index * 7919) % 100_003,
  max_deliveries: 2 + (index % 7),
  retry_delay_ms: HOUR_MS + (index % 100),
})

export const prioritised: Fixture = (site) => jobs(site, { max_stalls: 1 }, jobOptions)

export const activeWithOptions: Fixture = async (site, requestCount) => {
  const data = await prioritised(site, requestCount)
  return consumed(site, data, undefined, Math.min(data.count, LEASES_MAX))
}

export const prioritisedBacklog = shared(async (site) =>
  filled(site, await queue(site, { partitions: 2 }), site.size * 20, (index) => ({
    ...job(site, index),
    ...jobOptions(index),
  })),
)

export const wide = shared(async (site) =>
  filled(
    site,
    await queue(site, { partitions: Math.min(Math.ceil(site.size / 78), 64) }),
    site.countOf(2),
    (index) => job(site, index),
  ),
)

/** Jobs in each state, for the cases that only read them. */
export const STORED = {
  waiting: backlog,
  active: shared(active),
  retrying: shared(retrying),
  completed: shared(completed),
  failed: shared(failed),
  expired: shared(expired),
  delayed: shared(delayed),
}

/** A new group that has all messages of a shared topic ahead of it. */
export const newGroup =
  (fixture: Fixture, settings: Fields = {}): Fixture =>
  async (site, requestCount) => {
    const data = await fixture(site, requestCount)
    const request = {
      topic: data.topic,
      group: site.newName(),
      ack: 'each',
      start: 'earliest',
      lease_ms: HOUR_MS,
      ...settings,
    }
    const { consumer_id } = await persistently(() => site.http.send('registerConsumer', request))
    return { ...data, member: { topic: data.topic, consumer_id } }
  }

/** A topic with many registrations of one kind. `create` returns an id. */
function registrations(
  create: (site: Site, topic: string, index: number) => Promise<number | string>,
): Fixture {
  return async (site) => {
    const data = await queue(site)
    const ids = await site.seed(site.countOf(0.2), async (index) =>
      String(await create(site, data.topic, index)),
    )
    return { ...data, count: ids.length, ids }
  }
}

export const producers = registrations(
  async ({ http }, topic) => (await http.send('registerProducer', { topic })).producer_id,
)
export const groups = registrations(
  async ({ http }, topic, index) =>
    (await http.send('registerConsumer', { topic, group: `${topic}-${index}`, ack: 'each' })).consumer_id,
)
export const accessKeys = registrations(
  async ({ http }, topic) =>
    (await http.send('createAccessKey', { scopes: range(20, (index) => `publish:${topic}-${index}.*`) }))
      .key_id,
)
export const sharedProducers = shared(producers)
export const sharedGroups = shared(groups)
export const sharedKeys = shared(accessKeys)

export const SOURCES_MAX = 999
export const sources = shared(async (site) => {
  const data = await queue(site)
  const ids = range(Math.min(site.countOf(0.2), SOURCES_MAX), (index) => `source-${index}`)
  await site.seed(ids.length, (index) =>
    site.http.send('publish', { topic: data.topic, message: 'row', source: { id: ids[index], position: 1 } }),
  )
  return { ...data, count: ids.length, ids }
})

/** Each request creates or deletes Raft groups, which takes several elections or database transactions. */
export const TOPIC_BURST = { burstMax: 50 }

export const topics: Fixture = async (site, requestCount) => {
  const ids = await site.seed(requestCount, () => site.createTopic())
  return { topic: ids[0]!, count: ids.length, member: {}, ids, ackIds: [] }
}
