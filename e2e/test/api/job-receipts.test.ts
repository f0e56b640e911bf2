import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals'
import {
  DATABASE_SCHEMA,
  type DelayOptions,
  type JobListOptions,
  type JobStatus,
  type OutboxReceipt,
  Sluice,
} from '@sluice/client'
import { eventually } from '@sluice/foundation/testing'
import type pg from 'pg'
import { openPool } from '../../src/drills/bank/transfer.js'
import { inDatabase } from '../../src/harness/in-database.js'
import { LocalCluster } from '../../src/index.js'
import { joinGroup } from '../simulated/api/group-member.js'

const UNIQUE = { dedupKey: 'k', dedupUntil: 'finished' } as const
const LATER = { ...UNIQUE, delayMs: 3_600_000 }
const NOW = { ...UNIQUE, delayMs: 0 }

type Receipt = Parameters<Sluice['job']>[0]

let cluster: LocalCluster
let url: string
let pool: pg.Pool
let sluice: Sluice
let topic: string
let topicCount = 0

beforeAll(async () => {
  cluster = await LocalCluster.start({ single: true, brokers: 1 })
  await cluster.retryImmediately()
  url = `http://127.0.0.1:${cluster.port}`
  await inDatabase(cluster.postgresUrl, (client) => client.query('CREATE DATABASE app'))
  pool = openPool(new URL('/app', cluster.postgresUrl).href)
  await pool.query(DATABASE_SCHEMA)
}, 120_000)
afterAll(async () => {
  await pool.end()
  await cluster.destroy()
})
beforeEach(async () => {
  sluice = new Sluice(url)
  topic = `receipts-${++topicCount}`
  await sluice.createTopic(topic, { partitions: 2 })
  await sluice.request('POST', '/consumer/register', { topic, group: 'workers', ack: 'each' })
})
afterEach(() => sluice.close({ timeoutMs: 0 }))

const echo = (group = 'workers'): void =>
  void sluice.work(topic, { group, results: true }, ({ text }) => text)
const resultOf = (receipt: Receipt) => sluice.job(receipt).result({ timeoutMs: 30_000 })
const stateOf = async (receipt: Receipt) => (await sluice.job(receipt).status()).state

async function commit(value: string, options: DelayOptions = {}): Promise<OutboxReceipt> {
  const transaction = await pool.connect()
  try {
    await transaction.query('BEGIN')
    return await sluice.publish(topic, value, { dedupKey: 'k', ...options, transaction })
  } finally {
    await transaction.query('COMMIT')
    transaction.release()
  }
}

async function relayAll(): Promise<void> {
  const relay = sluice.outbox(pool, { topics: [topic] })
  await relay.start()
  await relay.drained()
  await relay.stop()
}

test("a delayed job's receipt neither reports nor cancels a later job with its key", async () => {
  echo()
  const deliverAt = Date.now() + LATER.delayMs
  const a = await sluice.publish(topic, 'a', { ...UNIQUE, deliverAt })
  await sluice.job(a).cancel()
  const b = await sluice.publish(topic, 'b', NOW)
  expect(await resultOf(b)).toBe('b')
  const c = await sluice.publish(topic, 'c', { ...UNIQUE, deliverAt })
  for (const old of [a, b]) await sluice.job({ topic, id: sluice.job(old).id }).cancel()
  expect(await Promise.all([a, b, c].map(stateOf))).toEqual(['cancelled', 'completed', 'delayed'])
  expect(await sluice.job({ topic, dedupKey: 'k' }).status()).toMatchObject({ id: c.id })
})

test.each([UNIQUE, NOW])('an outbox receipt with %j reports only its own job', async (options) => {
  echo()
  const receipts = []
  for (const value of ['a', 'b']) {
    const receipt = await commit(value, options)
    receipts.push(receipt)
    expect(await stateOf(receipt)).toBe('unknown')
    expect(await Promise.all([resultOf(receipt), relayAll()])).toEqual([value, undefined])
  }
  expect(await Promise.all(receipts.map(resultOf))).toEqual(['a', 'b'])
})

test.each([UNIQUE, LATER])(
  'the receipts of duplicates stay with an original that has %j',
  async (options) => {
    const commitAll = async () => [
      await commit('', options),
      await commit('', LATER),
      await commit('', { key: 'a' }),
      await commit('', { key: 'd' }),
    ]
    const receipts: Receipt[] = await commitAll()
    await relayAll()
    receipts.push(...(await commitAll()), await sluice.publish(topic, '', LATER))
    await relayAll()
    const cancelled = await sluice.job(receipts[0]!).cancel()
    expect(await sluice.publish(topic, '', options)).not.toHaveProperty('duplicate')
    // Once the message is gone, a status repeats the receipt id of its request.
    for (const receipt of receipts)
      expect(await sluice.job(receipt).status()).toEqual({ ...cancelled, receiptId: expect.any(String) })
  },
)

test('cancel() waits for the relay, and rejects if it cannot find the job', async () => {
  const receipt = await commit('')
  const cancelled = sluice.job(receipt).cancel()
  const hasty = new Sluice(url, { timeoutMs: 100 })
  await expect(hasty.job(receipt).cancel()).rejects.toThrow('sluice.outbox_failed')
  await expect(hasty.job({ topic, dedupKey: 'k' }).cancel()).rejects.toThrow('no job with the dedup key "k"')
  await hasty.close()
  await expect(sluice.job(`${topic}.1:5:5`).cancel()).rejects.toMatchObject({ code: 'JOB_UNKNOWN' })
  await relayAll()
  expect(await cancelled).toMatchObject({ state: 'cancelled' })
})

test('a receipt refers to its dedupGroup', async () => {
  await sluice.queue(topic, { group: 'g' }).create()
  echo('g')
  for (const options of [UNIQUE, NOW])
    expect(await resultOf(await sluice.publish(topic, 'a', { ...options, dedupGroup: 'g' }))).toBe('a')
  const receipt = await commit('b', { ...UNIQUE, dedupGroup: 'g' })
  await relayAll()
  expect(await resultOf(receipt)).toBe('b')
})

test.each([{}, { delay_ms: LATER.delayMs }, { delay_ms: LATER.delayMs, message_id: 'm' }])(
  'a retried publish with %j gets its own job after the key has moved on',
  async (fields) => {
    const producer_id = await sluice.createProducer(topic)
    const produce = async (idempotencyKey: string): Promise<object> => {
      const response = await fetch(`${url}/producer/produce`, {
        method: 'POST',
        headers: { 'content-type': 'application/json', 'idempotency-key': idempotencyKey },
        body: JSON.stringify({
          topic,
          producer_id,
          message: '',
          dedup_key: 'k',
          dedup_until: 'finished',
          ...fields,
        }),
      })
      return (await response.json()) as object
    }
    const first = await produce('first')
    expect(await produce('other')).toEqual({ ...first, duplicate: true })
    await sluice.job({ topic, dedupKey: 'k' }).cancel()
    await sluice.publish(topic, '', LATER)
    expect(await produce('first')).toEqual({
      ...first,
      duplicate: true,
      retried: 'message_id' in fields ? undefined : true,
    })
  },
)

test('an outbox receipt without a dedup key leads to the result, and adds no header', async () => {
  void sluice.work(topic, { results: true }, ({ text, headers }) => [text, headers])
  const later = { dedupKey: undefined, delayMs: LATER.delayMs }
  const receipts = [
    await commit('a', { dedupKey: undefined, headers: { a: 'b' } }),
    await commit('b', later),
    await commit('c', { ...later, scheduleId: 'c' }),
  ]
  const cancelled = await commit('d', later)
  await relayAll()
  await sluice.job(cancelled).cancel()
  for (const receipt of receipts.slice(1)) await sluice.job(receipt).promote()
  expect(await Promise.all(receipts.map(resultOf))).toEqual([
    ['a', { a: 'b' }],
    ['b', {}],
    ['c', {}],
  ])
  expect(await stateOf(cancelled)).toBe('cancelled')
  expect(await sluice.countJobs(topic)).toMatchObject({ delayed: { count: 0 }, cancelled: { count: 1 } })
})

test("an id with a waiting job's sequence and another due time is unknown, and is not taken for damage", async () => {
  const receipt = await sluice.publish(topic, 'a', { delayMs: LATER.delayMs })
  expect(await stateOf({ topic, id: receipt.id.replace('.', '.1') })).toBe('unknown')
  expect(await stateOf(receipt)).toBe('delayed')
})

test('a repeated publish of a delayed message returns the same job id', async () => {
  const publish = async () =>
    sluice.job(await sluice.publish(topic, 'a', { id: 'a', delayMs: LATER.delayMs })).id
  expect(await publish()).toBe(await publish())
})

test('beyond the limit, a job that was cancelled while delayed is no longer counted, but keeps its status', async () => {
  const messages = Array.from({ length: 10_100 }, () => ({ value: '', key: 'k', delayMs: LATER.delayMs }))
  const [id] = await sluice.publishAll(topic, messages, { jobIds: true })
  expect(await sluice.cancelJobs(topic, { key: 'k' })).toMatchObject({ cancelled: 10_100 })
  expect(await sluice.countJobs(topic)).toMatchObject({
    delayed: { count: 0 },
    cancelled: { count: 10_000, accuracy: 'at_least' },
  })
  expect(await stateOf({ topic, id: id! })).toBe('cancelled')
})

/** Publishes in every way, and returns the ids that the application would store, by the messages' values. */
async function publishEveryWay(): Promise<ReadonlyMap<string, string>> {
  const ids = new Map<string, string>()
  const transaction = await pool.connect()
  await transaction.query('BEGIN')
  for (const outbox of [{}, { transaction }])
    for (const delay of [{}, { delayMs: 0 }, { delayMs: LATER.delayMs }])
      for (const label of ['key', 'dedupKey', 'scheduleId']) {
        if (label === 'scheduleId' && !('delayMs' in delay)) continue
        const [one, other] = [0, 1].map((i) => `${ids.size + i}: "é" ${label}`) as [string, string]
        ids.set(one, sluice.job(await sluice.publish(topic, one, { ...delay, [label]: one, ...outbox })).id)
        const messages = [{ value: other, ...delay, [label]: other }]
        ids.set(other, (await sluice.publishAll(topic, messages, { jobIds: true, ...outbox }))[0]!)
      }
  await transaction.query('COMMIT')
  transaction.release()
  await relayAll()
  return ids
}

async function listed(options: JobListOptions): Promise<readonly JobStatus[]> {
  const jobs = []
  for await (const job of sluice.jobs(topic, options)) jobs.push(job)
  return jobs
}

const receiptIdsOf = (jobs: readonly JobStatus[]) =>
  new Map(jobs.map(({ messagePreview, receiptId }) => [messagePreview!, receiptId]))

test('handlers, statuses and lists have the id that publish returned, after moves, retries and a takeover', async () => {
  const ids = await publishEveryWay()
  const jobs = Array.from(ids.values(), (id) => sluice.job({ topic, id }))
  const reported = async () =>
    (await Promise.all(jobs.map((job) => job.status()))).map((job) => job.receiptId)
  const listing = (state: JobListOptions['state'] & string, count: number, group = 'workers') =>
    eventually(async () => {
      const found = await listed({ state, group })
      expect(found).toHaveLength(count)
      return found
    }, 30_000)
  const waiting = await listing('waiting', 20)
  const delayed = await listing('delayed', 12)
  expect(receiptIdsOf([...waiting, ...delayed])).toEqual(ids)
  expect(await reported()).toEqual([...ids.values()])
  for (const [i, job] of delayed.entries()) {
    const { receiptId } = job
    if (i % 2 === 0)
      expect(await sluice.job(job).reschedule({ delayMs: 600_000 })).toMatchObject({ receiptId })
    await sluice.job(job).promote()
  }

  const attempts = [new Map<string, string>(), new Map<string, string>()]
  const stop = new AbortController()
  const options = {
    signal: stop.signal,
    maxDeliveries: 2,
    retryDelayMs: 0,
    concurrency: 32,
    onError: () => undefined,
  }
  await sluice.request('PATCH', '/groups/workers', { topic, max_deliveries: 2, retry_delay_ms: 0 })
  const failing = sluice.work(topic, options, ({ text, receiptId, deliveryCount }) => {
    attempts[deliveryCount - 1]!.set(text, receiptId)
    throw new Error('failed')
  })
  expect(receiptIdsOf(await listing('failed', ids.size))).toEqual(ids)
  expect(attempts).toEqual([ids, ids])
  stop.abort()
  await failing

  await Promise.all(jobs.map((job) => job.retry()))
  const successor = await joinGroup(sluice, topic, { group: 'next', start: { group: 'workers' } })
  const taken = new Map<string, string>()
  await eventually(async () => {
    for (const { message, job_id, receipt_id } of await successor.take())
      taken.set(message, receipt_id ?? job_id)
    expect(taken).toEqual(ids)
  }, 30_000)
  expect(receiptIdsOf(await listing('active', ids.size, 'next'))).toEqual(ids)
})

test('a cancelled outbox job keeps its receipt id', async () => {
  const { id: receiptId } = await commit('a', LATER)
  await relayAll()
  const job = sluice.job({ topic, dedupKey: 'k' })
  expect(await job.status()).toMatchObject({ receiptId })
  expect(await job.cancel()).toMatchObject({ receiptId })
  expect(await listed({ state: 'cancelled' })).toMatchObject([{ receiptId }])
})

test('an ordinary message, a dead letter and the data of a job have no receipt_id', async () => {
  const workers = await joinGroup(sluice, topic)
  await sluice.publish(topic, 'plain', { dedupKey: 'plain' })
  expect((await workers.take())[0]).not.toHaveProperty('receipt_id')
  const { id } = await commit('a')
  await relayAll()
  const messages = await workers.take()
  expect(messages).toMatchObject([{ receipt_id: id }])
  expect(await sluice.request('GET', `/topics/${topic}/jobs/${id}/data`)).not.toHaveProperty('receipt_id')
  await workers.settle('nack', messages, { dead_letter: true })
  const readers = await eventually(() => joinGroup(sluice, `${topic}.dead`))
  const letters = await eventually(async () => {
    const taken = await readers.take()
    expect(taken).toMatchObject([{ message: 'a' }])
    return taken
  })
  expect(letters[0]).not.toHaveProperty('receipt_id')
})
