import { afterEach, expect, test } from '@jest/globals'
import type { MessageFilter, Published, WorkOptions } from '@sluice/client'
import { isJoined } from '@sluice/domain'
import { Closers, delay, SeededRandom } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import kafkajs from 'kafkajs'
import { scrape, total } from '../../../src/harness/scrape.js'
import { SimulatedBackups } from '../../../src/simulation/simulated-backups.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { sluice as runSluice } from '../command.js'
import { cluster, sluice, useCluster } from '../fixture.js'
import { stateOf, valuesOf } from './queries.js'

const WAIT_MS = 120_000
const ORDERS = ['any', 'key', 'partition', 'time', 'fair'] as const
const PAID = { headers: { type: 'paid' } }
const JOIN_AFTER_MS = 600_000

let closers = new Closers()

useCluster({
  env: {
    BROKER_RETENTION_CHECK_MS: '1000',
    BROKER_RETENTION_ACKED_MS_MIN: '0',
    BROKER_JOIN_BATCHES_AFTER_MS: String(JOIN_AFTER_MS),
    SLUICE_DEAD_AFTER_MS: '3600000',
  },
  client: { timeoutMs: WAIT_MS },
})
afterEach(async () => {
  await closers.closeAll()
  closers = new Closers()
})

const publish = (topic: string, type: string, value = type) =>
  sluice.publish(topic, value, { headers: { type } })
const register = (topic: string, group: string, fields: object) =>
  sluice.request('POST', '/consumer/register', { topic, group, ack: 'each', ...fields })

async function lagOf(group: string): Promise<number> {
  const { topics } = await sluice.request('GET', `/groups/${group}`)
  return (topics as { lag: number }[])[0]!.lag
}

/** Returns the values that a worker has received so far. */
function startWorker(topic: string, options: WorkOptions): string[] {
  const received: string[] = []
  const stop = new AbortController()
  const working = sluice.work(
    topic,
    { ...options, signal: stop.signal },
    ({ text }) => void received.push(text),
  )
  closers.add('worker', () => (stop.abort(), working))
  return received
}

test('a skipped job is unknown, cannot be cancelled, is not counted, and leaves earlier jobs completed', async () => {
  const [topic, group] = ['status', 'status-paid']
  await sluice.createTopic(topic, { partitions: 1 })
  await register(topic, group, { filter: PAID })
  const receipts = [await publish(topic, 'paid'), await publish(topic, 'new'), await publish(topic, 'paid')]
  const states = () => Promise.all(receipts.map((receipt) => stateOf(receipt, group)))
  await expect(sluice.job(receipts[1]!, { group }).cancel()).rejects.toMatchObject({ code: 'JOB_UNKNOWN' })
  expect(await states()).toEqual(['waiting', 'unknown', 'waiting'])

  expect(await valuesOf(topic, { group })).toEqual(['paid', 'paid'])
  cluster.kill(await cluster.leaderOf(`${topic}.1`))
  expect(await states()).toEqual(['completed', 'unknown', 'completed'])
  const jobs = await runSluice(
    ['job', 'list', topic, '--group', group, '--state', 'completed', '--json'],
    cluster,
  )
  expect(JSON.parse(jobs.output)).toMatchObject({
    jobs: [{ message_preview: 'paid' }, { message_preview: 'paid' }],
  })
  const counts = await sluice.request('GET', `/topics/${topic}/job-counts?group=${group}`)
  expect(counts).toHaveProperty('completed', { count: 2, accuracy: 'exact' })
})

test('waiting groups that match nothing receive nothing, write one log entry a second, and reach a lag of 0', async () => {
  const topic = 'quiet'
  await sluice.createTopic(topic, { partitions: 1 })
  const groups = ORDERS.map((order) => `quiet-${order}`)
  const received = ORDERS.map((order, i) => startWorker(topic, { group: groups[i]!, order, filter: PAID }))
  await delay(5000)
  const leader = cluster.simulated.brokers[(await cluster.leaderOf(`${topic}.1`)).id - 1]!
  const entryCount = async () => {
    await delay(6000)
    const { groupId } = leader.database.partitions().find((one) => one.topic === topic)!
    return (await leader.database.stores().partitions.load(groupId))!.appliedIndex
  }
  const requestCount = async () =>
    total(await scrape(cluster, 'broker'), 'sluice_broker_call_duration_seconds_count', { call: 'lease' })
  await publish(topic, 'new')
  const before = { entries: await entryCount(), requests: await requestCount(), atMs: performance.now() }
  for (let i = 0; i < 100; i++) await publish(topic, 'new')
  const seconds = Math.ceil((performance.now() - before.atMs) / 1000) + 1
  expect((await requestCount()) - before.requests).toBeLessThanOrEqual(groups.length)
  expect((await entryCount()) - before.entries - 100).toBeLessThanOrEqual(seconds)
  expect(await Promise.all(groups.map(lagOf))).toEqual(groups.map(() => 0))
  expect(total(await scrape(cluster, 'broker'), 'sluice_filtered_messages_total', { topic })).toBe(
    101 * groups.length,
  )

  await publish(topic, 'paid')
  await eventually(() => expect(received).toEqual(groups.map(() => ['paid'])), 3000)
})

test('without a worker, a work queue deletes the skipped messages, and keeps the first match', async () => {
  const topic = 'queue'
  await sluice.request('POST', '/topics', { topic, partitions: 1, retention_acked_ms: 1000 })
  for (const type of ['new', 'new', 'paid', 'new']) await publish(topic, type)
  await delay(10_000)
  await cluster.down()
  await cluster.up()
  await register(topic, 'queue-paid', { filter: PAID })
  await eventually(
    async () =>
      expect(await sluice.request('GET', `/topics/${topic}/partitions`)).toMatchObject({
        partitions: [{ start: 2 }],
      }),
    WAIT_MS,
  )
  expect(await valuesOf(topic, { group: 'queue-paid' })).toEqual(['paid'])
})

test('a new group changes the filter, and takes over the unfinished jobs that it matches', async () => {
  const topic = 'changed'
  await sluice.createTopic(topic, { partitions: 1 })
  const { consumer_id } = await register(topic, 'old', { filter: { headers: { type: ['paid', 'sent'] } } })
  const receipts: Published[] = []
  for (const value of ['new 0', 'paid 1', 'sent 2', 'new 3', 'paid 4'])
    receipts.push(await publish(topic, value.split(' ')[0]!, value))
  const { messages } = await sluice.request('POST', '/consumer/consume', {
    topic,
    consumer_id,
    max_messages: 2,
  })
  await sluice.request('POST', '/consumer/release', {
    topic,
    consumer_id,
    ack_ids: (messages as { ack_id: string }[]).map(({ ack_id }) => ack_id),
  })

  const filter = { headers: { type: ['paid', 'new'] } }
  expect(await valuesOf(topic, { group: 'wider', filter, from: { group: 'old' } })).toEqual([
    'paid 1',
    'new 3',
    'paid 4',
  ])
  expect(await Promise.all([0, 2].map((i) => stateOf(receipts[i]!, 'wider')))).toEqual(['unknown', 'unknown'])
})

test('a dead letter that a narrower filter rejects stays, and the errors name the filter', async () => {
  const topic = 'narrowed'
  const receipt = await publish(topic, 'new')
  for await (const message of sluice.subscribe(topic, { group: 'wide', maxDeliveries: 1, follow: false }))
    message.nack()
  await eventually(async () => expect(await stateOf(receipt, 'wide')).toBe('failed'), WAIT_MS)
  await valuesOf(topic, { group: 'narrow', filter: PAID, from: { group: 'wide' } })

  await expect(sluice.job(receipt, { group: 'narrow' }).retry()).rejects.toThrow("the group's filter")
  expect((await runSluice(['topic', 'redrive', `${topic}.dead`], cluster)).output).toContain(
    "the group's filter",
  )
  expect(await valuesOf(`${topic}.dead`)).toEqual(['new'])
})

test('sluice consume filters, and sluice group describe shows the filter', async () => {
  const topic = 'printed'
  for (const type of ['new', 'paid', 'new']) await publish(topic, type)
  const consume = (...flags: string[]) =>
    runSluice(['consume', topic, '--no-follow', '--filter', JSON.stringify(PAID), ...flags], cluster)
  expect(await consume()).toEqual({ code: 0, output: 'paid\n' })
  expect(await consume('--group', 'printer')).toEqual({ code: 0, output: 'paid\n' })
  expect((await runSluice(['group', 'describe', 'printer'], cluster)).output).toMatch(
    /filter +\{"headers":\{"type":"paid"\}\}/,
  )
})

test('in every order, a group receives exactly its matches through failovers, aborts, seeks, rewrites and a restore', async () => {
  const random = new SeededRandom(Number(process.env['SLUICE_TEST_SEED'] ?? 1))
  const pick = <T>(items: readonly T[]): T => items[random.below(items.length)]!
  const filter: MessageFilter = { headers: { type: ['paid', { prefix: 'refund.' }], region: { not: 'us' } } }
  const topics = ['plain', 'compacted']
  await sluice.request('POST', '/topics', { topic: 'plain', partitions: 2 })
  await sluice.request('POST', '/topics', { topic: 'compacted', partitions: 1, retention_by_key: true })
  const sent: { topic: string; key: string; value: string; isMatch: boolean }[] = []
  const draft = (topic: string) => {
    const [type, region] = [pick(['paid', 'refund.full', 'refund', 'new']), pick(['us', 'eu', undefined])]
    const isMatch = (type === 'paid' || type === 'refund.full') && region !== 'us'
    const message = { topic, key: `k${random.below(12)}`, value: String(sent.length), isMatch }
    sent.push(message)
    return { ...message, headers: { type, ...(region && { region }) } }
  }
  const publishSome = () =>
    Promise.all(
      Array.from({ length: 1 + random.below(12) }, () => draft(pick(topics))).map(
        ({ topic, key, value, headers }) => sluice.publish(topic, value, { key, headers }),
      ),
    )
  const groups = topics.flatMap((topic) =>
    ORDERS.map((order) => ({ topic, order, group: `${topic}-${order}` })),
  )
  /** Runs the groups from the start, and compares what they receive with the matches among `stored`. */
  const check = async (stored: () => typeof sent, meanwhile = async () => {}) => {
    for (const { topic, group, order } of groups) {
      const { consumer_id } = await register(topic, group, {
        order,
        filter,
        lease_ms: 3000,
        max_deliveries: 100,
      })
      await sluice.request('POST', '/consumer/seek', { topic, consumer_id, to: 'earliest' })
    }
    const received = groups.map(({ topic, group }) =>
      startWorker(topic, { group, concurrency: 4, onError: () => {} }),
    )
    await meanwhile()
    for (const { group } of groups) await eventually(async () => expect(await lagOf(group)).toBe(0), WAIT_MS)
    await closers.closeAll()
    closers = new Closers()
    for (const [i, { topic, order }] of groups.entries()) {
      const matches = stored().filter((one) => one.topic === topic && one.isMatch)
      const firsts = [...new Set(received[i])].map((value) => sent[Number(value)] ?? { key: '', value })
      const byKey = (list: readonly { key: string }[]) => list.toSorted((a, b) => a.key.localeCompare(b.key))
      if (order !== 'key' && order !== 'partition') firsts.sort((a, b) => Number(a.value) - Number(b.value))
      expect({ topic, order, messages: byKey(firsts) }).toEqual({ topic, order, messages: byKey(matches) })
    }
  }

  const kafka = new kafkajs.Kafka({ brokers: cluster.kafkaBrokers, logLevel: kafkajs.logLevel.NOTHING })
  const producer = kafka.producer({
    transactionalId: 'aborts',
    createPartitioner: kafkajs.Partitioners.DefaultPartitioner,
  })
  await check(
    () => sent,
    async () => {
      await producer.connect()
      for (let round = 0; round < 30; round++) {
        await publishSome()
        if (round % 3 === 0 && round < 10) {
          const transaction = await producer.transaction()
          await transaction.send({
            topic: 'plain',
            messages: [{ value: 'aborted', headers: { type: 'paid' } }],
          })
          await transaction.abort()
        }
        if (round === 10) await producer.disconnect()
        if (round === 12 || round === 22)
          cluster.kill(await cluster.leaderOf(pick(['plain.1', 'compacted.1'])))
        await delay(random.below(300))
      }
    },
  )

  // Compaction never replaces the last batch.
  sent.push({ topic: 'compacted', key: 'last', value: String(sent.length), isMatch: false })
  await sluice.publish('compacted', sent.at(-1)!.value, { key: 'last' })
  for (const service of cluster.simulated.services) service.clockOffsetMs = 2 * JOIN_AFTER_MS
  await cluster.down()
  await cluster.up()
  const storedValues = (broker: number) =>
    cluster
      .storedMessages(broker, 'compacted')
      .get('compacted.1')!
      .map(({ value }) => value)
  await eventually(() => {
    for (const [i, { database }] of cluster.simulated.brokers.entries()) {
      expect(storedValues(i + 1).length).toBeLessThanOrEqual(13)
      expect(
        database.partitions().some(({ topic, batches }) => topic === 'plain' && batches.some(isJoined)),
      ).toBe(true)
    }
  }, WAIT_MS)
  const kept = sent.filter(({ topic, value }) => topic === 'plain' || storedValues(1).includes(value))
  const backups = new SimulatedBackups(currentWorld(), cluster.simulated)
  await backups.restore(await backups.take())
  await check(() => kept)
})
