import { afterEach, expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { Sluice, type WeightedTopics, type Worker, type WorkOptions } from '../src/index.js'
import { StubCluster } from './stub-cluster.js'

type Reply = Record<string, unknown>
type Topics = string | WeightedTopics

interface Poll {
  readonly body: Reply
  readonly key: string | undefined
  readonly respond: (reply: Reply) => void
}

let stub: StubCluster
let sluice: Sluice
let worker: Worker
/** The long polls that have no response yet, oldest first. */
let polls: Poll[]
let sentCount: number
/** The fields of every response. */
let common: Reply

afterEach(async () => {
  await sluice.close()
  await stub.stop()
})

const until = (check: () => void): Promise<void> => eventually(check, 30_000)
const ackedCount = (): number => stub.of('/consumer/ack').flatMap(({ body }) => body['ack_ids']).length

async function start(options: WorkOptions, settings: Reply = {}, topics: Topics = 't'): Promise<void> {
  polls = []
  sentCount = 0
  const reported = { lease_ms: 3_600_000, deliveries_max: 5, order: 'any', ...settings }
  common = { max_deliveries: reported.deliveries_max, ...settings }
  stub = await StubCluster.start(({ path, body, key }) => {
    if (path !== '/consumer/consume') return { consumer_id: 7, settings: reported }
    if (body['wait_ms'] === 0) return { messages: [], ...common }
    if (body['topic_name'] !== 't') return 'silence'
    return new Promise<Reply>((respond) => polls.push({ body, key, respond }))
  })
  sluice = new Sluice(stub.url)
  worker = sluice.work(topics, { concurrency: 8, onError: () => undefined, ...options }, () => undefined)
}

/** Responds to the oldest long poll with a job, and waits for its ack. The worker has sent its next requests by then. */
async function push(fields: Reply = {}, more: Reply = {}): Promise<void> {
  await until(() => expect(polls).not.toEqual([]))
  const offset = sentCount++
  const message = { partition: 't.1', offset, timestamp: 0, message: '', ack_id: `${offset}`, ...more }
  polls.shift()!.respond({ messages: [message], waited_ms: 5, ...common, ...fields })
  await until(() => expect(ackedCount()).toBe(sentCount))
}

/** Returns the largest number of long polls that were waiting at once. */
async function flow(fields?: Reply): Promise<number> {
  let countMax = 0
  for (let i = 0; i < 20; i++) {
    await push(fields)
    countMax = Math.max(countMax, polls.length)
  }
  return countMax
}

async function overlap(options: WorkOptions = {}): Promise<void> {
  await start(options)
  await flow()
  await until(() => expect(polls).toHaveLength(2))
}

test.each([true, false])('with prefetch: %j, two long polls share the credit of one', async (prefetch) => {
  await overlap({ prefetch })
  expect(polls.map(({ body }) => body)).toMatchObject([
    { max_messages: 4, has_others: true },
    { max_messages: 4, has_others: true },
  ])
})

test.each<[string, WorkOptions, Reply, Topics]>([
  ['a single handler', { concurrency: 1 }, {}, 't'],
  ['key order', {}, { order: 'key' }, 't'],
  ['fair order', {}, { order: 'fair' }, 't'],
  ['partition order', {}, { order: 'partition' }, 't'],
  ['time order', {}, { order: 'time' }, 't'],
  ['a rate limit', {}, { rate_limit: 1000 }, 't'],
  ['a single attempt', {}, { deliveries_max: 1 }, 't'],
  ['no stall', {}, { max_stalls: 0 }, 't'],
  ['two topics', {}, {}, { t: 1, u: 1 }],
])('a worker with %s keeps one long poll', async (_, options, settings, topics) => {
  await start(options, settings, topics)
  expect(await flow()).toBeLessThanOrEqual(1)
})

test('a worker with 60 jobs a second keeps one long poll', async () => {
  await start({})
  expect(await flow({ waited_ms: 15 })).toBeLessThanOrEqual(1)
})

test('after a long wait, the worker returns to one long poll', async () => {
  await overlap()
  await push({ waited_ms: 1000 })
  await push({ waited_ms: 1000 })
  await until(() => expect(polls).toHaveLength(1))
  expect(polls[0]!.body).toMatchObject({ max_messages: 8 })
})

test('an isolated attempt is fetched only after both long polls have ended', async () => {
  await overlap()
  await push({ last_attempt_waits: true })
  expect(polls).toHaveLength(1)
  polls.shift()!.respond({ messages: [], last_attempt_waits: true, ...common })
  await until(() => expect(polls).toHaveLength(1))
  expect(polls[0]!.body).not.toHaveProperty('has_others')
  await push({}, { last_attempt: true, delivery_count: 5 })
})

const recalledKeys = (): unknown[] =>
  stub.of('/consumer/consume').flatMap(({ body, key }) => (body['wait_ms'] === 0 ? [key] : []))

test('a stopping worker recalls both long polls', async () => {
  await overlap()
  await worker.close()
  expect(recalledKeys().toSorted()).toEqual(polls.map(({ key }) => key).toSorted())
})

test('a permanent failure of one long poll recalls the other', async () => {
  await overlap()
  polls.shift()!.respond({ status: 'failure', code: 'FORBIDDEN', message: 'no', retriable: false })
  await expect(worker).rejects.toMatchObject({ code: 'FORBIDDEN' })
  expect(recalledKeys()).toEqual([polls[0]!.key])
})
