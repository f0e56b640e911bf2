import { createHash } from 'node:crypto'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import type { ManagerResponse } from '@sluice/broker/testing'
import { encodeJson, RpcMethod } from '@sluice/contracts'
import {
  BrokerError,
  encodeRecordBatch,
  type RecordData,
  withAppendTime,
  withDedupEntries,
  withoutBatchHeaders,
} from '@sluice/domain'
import { eventually } from '@sluice/foundation/testing'
import { publish, type Running, runReadManager } from './running-read-manager.js'

const ADMIN_KEY = 'x'.repeat(40)
const ADMIN = { authorization: `Bearer ${ADMIN_KEY}` }

let running: Running
let nextProducerId = 1n

beforeEach(async () => {
  running = await runReadManager({ SLUICE_ADMIN_KEY: ADMIN_KEY })
  for (const topic of ['orders', 'payments', 'dead'])
    running.cluster.metadata.propose({ kind: 'create-topic', at: Date.now(), topic, partitions: 1 })
})
afterEach(() => running.stop())

const post = (path: string, body: object): Promise<ManagerResponse> =>
  running.request('POST', path, body, ADMIN)
const redrive = (body = {}): Promise<ManagerResponse> => post('/topics/dead/redrive', body)
const keyOfMove = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 32)

/** The messages that a topic still has. */
async function textsOf(topic: string): Promise<readonly string[]> {
  const { body } = await running.request(
    'GET',
    `/topics/${topic}/messages?partition=1&offset=0&max_messages=100`,
    undefined,
    ADMIN,
  )
  return (body['messages'] as readonly { message: string }[]).map(({ message }) => message)
}

/** A message with the public headers of a dead letter of `topic`. */
function claiming(topic: string, text: string): RecordData {
  const headers = Object.entries({ topic, partition: `${topic}.1`, offset: '0', consumer: '1' }).map(
    ([name, value]) => ({ key: `dead-letter-${name}`, value: Buffer.from(value) }),
  )
  return { timestamp: 1000, key: null, value: Buffer.from(text), headers }
}

/** Appends a batch as a write manager does, or as the read manager of version 0.3.0 did. */
async function append(
  writer: 'producer' | '0.3.0',
  topic: string,
  record: RecordData,
  id = keyOfMove(String(nextProducerId)),
): Promise<void> {
  const producer = { producerId: nextProducerId++, producerEpoch: 0, baseSequence: 0 }
  const records = withAppendTime(withDedupEntries([record], [{ id, at: Date.now(), first: 0, count: 1 }]))
  const batch = encodeRecordBatch(writer === 'producer' ? { records, ...producer } : { records })
  await running.cluster.partition(topic, 1).produce(batch)
}

/** Publishes a message that a new consumer fails on until it is a dead letter, and deregisters that consumer. */
async function fail(topic: string, text: string): Promise<void> {
  const terms = { ack: 'each', deliveries_max: 1, dead_letter_topic: 'dead', start: 'latest' }
  const { body } = await post('/consumer/register', { topic, ...terms })
  const consumer = { topic, consumer_id: body['consumer_id'] as number }
  await publish(running.cluster, { topic }, [text])
  const taken = await post('/consumer/consume', { ...consumer, max_messages: 1 })
  const ackIds = (taken.body['messages'] as readonly { ack_id: string }[]).map(({ ack_id }) => ack_id)
  await post('/consumer/nack', { ...consumer, ack_ids: ackIds })
  await post('/consumer/consume', consumer)
  await eventually(async () => {
    const size = await running.request(
      'GET',
      `/size?topic=${topic}&consumer_id=${consumer.consumer_id}`,
      undefined,
      ADMIN,
    )
    expect(size.body).toMatchObject({ size: 0 })
  })
  expect((await post('/consumer/deregister', consumer)).status).toBe(200)
}

test('a topic without a real dead letter is rejected and not changed', async () => {
  await append('producer', 'dead', claiming('payments', 'forged'))
  // Slicing and compaction leave a batch without a producer id.
  await publish(running.cluster, { topic: 'dead' }, [claiming('payments', 'compacted')])
  expect(await redrive()).toMatchObject({ status: 400, body: { code: 'INVALID_REQUEST' } })
  expect(running.cluster.partition('dead', 1).end).toBe(2)
  expect(await textsOf('dead')).toEqual(['forged', 'compacted'])
  expect(await textsOf('payments')).toEqual([])
})

test('dead letters of version 0.3.0 go back to their own topics from a shared topic, without their consumers', async () => {
  await append('0.3.0', 'dead', claiming('orders', 'order'))
  await append('producer', 'dead', claiming('payments', 'forged'))
  await append('0.3.0', 'dead', claiming('payments', 'payment'))
  expect((await redrive({ max_messages: 1 })).body).toMatchObject({ moved: 1, skipped: 0, left: 2 })
  expect((await redrive()).body).toMatchObject({ moved: 1, skipped: 1, left: 1 })
  expect([await textsOf('orders'), await textsOf('payments')]).toEqual([['order'], ['payment']])
})

test('a dead letter can be redriven after compaction has removed the headers of its batch', async () => {
  await fail('orders', 'real')
  const compacted = running.cluster.partition('dead', 1).records().map(withoutBatchHeaders)
  await running.cluster.partition('dead', 1).trim(1)
  await publish(running.cluster, { topic: 'dead' }, compacted)
  expect((await redrive()).body).toMatchObject({ moved: 1, skipped: 0, left: 0 })
  expect(running.cluster.partition('orders', 1).records().map(withoutBatchHeaders)[1]!.headers).toEqual([])
})

test('a producer that uses the idempotency key of a move first suppresses no message', async () => {
  await fail('orders', 'real')
  const decoy = { ...claiming('orders', 'decoy'), headers: [] }
  await append('producer', 'orders', decoy, keyOfMove(`${running.cluster.groupOf('dead', 1)}/0/redrive`))
  expect((await redrive()).body).toMatchObject({ moved: 1 })
  expect(await textsOf('orders')).toEqual(['real', 'decoy', 'real'])
})

test('a message that its partition cannot reopen stays a dead letter, or is republished when it was just deleted', async () => {
  await post('/consumer/register', { topic: 'orders', ack: 'each' })
  await publish(running.cluster, { topic: 'orders' }, ['order'])
  await append('0.3.0', 'dead', claiming('orders', 'order'))
  let outcome = 'full'
  running.cluster.script = (call, next) =>
    call.method === RpcMethod.RESOLVE_FAILURES ? Promise.resolve(encodeJson([outcome])) : next()
  expect((await redrive()).body).toMatchObject({ moved: 0, skipped: 1, left: 1 })
  outcome = 'deleted'
  expect((await redrive()).body).toMatchObject({ moved: 1, republished: 1, left: 0 })
  expect(await textsOf('orders')).toEqual(['order', 'order'])
})

test('a discard removes only its own dead letter from a batch that compaction has joined', async () => {
  for (const text of ['a', 'b', 'c']) await fail('orders', text)
  const compacted = running.cluster.partition('dead', 1).records().map(withoutBatchHeaders)
  await running.cluster.partition('dead', 1).trim(3)
  await publish(running.cluster, { topic: 'dead' }, compacted)
  expect((await post('/topics/dead/discard', { offset: 4 })).body).toMatchObject({ left: 2 })
  expect(await textsOf('dead')).toEqual(['a', 'c'])
})

test('a redrive that is retried after a failure stores every message once', async () => {
  await append('producer', 'dead', claiming('payments', 'forged'))
  await fail('orders', 'real')
  running.cluster.script = (call, next) => {
    if (call.method === RpcMethod.TRIM) throw new BrokerError('INTERNAL', 'the deletion failed')
    return next()
  }
  expect((await redrive()).status).toBe(500)
  running.cluster.script = (_call, next) => next()
  expect((await redrive()).status).toBe(200)
  expect(await textsOf('orders')).toEqual(['real', 'real'])
  expect(await textsOf('dead')).toEqual(['forged'])
})

test('a redrive of a source topic suggests its dead-letter topic', async () => {
  const messageOf = async (topic: string): Promise<unknown> =>
    (await post(`/topics/${topic}/redrive`, {})).body['message']
  expect(await messageOf('orders')).toMatch(/dead-letter topic: orders\.dead\.$/)
  await publish(running.cluster, { topic: 'orders' }, ['order'])
  expect(await messageOf('orders')).toMatch(/is not a dead letter .* dead-letter topic: orders\.dead\.$/)
  await post('/consumer/register', { topic: 'orders', ack: 'each', dead_letter_topic: 'dead' })
  expect(await messageOf('orders')).toMatch(/dead-letter topic: dead\.$/)
  expect(await messageOf('dead')).toMatch(/Left in dead: 0\.$/)
})

test('a read manager that stalls in a move does not store the dead letter of a job that has run again', async () => {
  const { cluster } = running
  const { body } = await post('/consumer/register', {
    topic: 'orders',
    ack: 'each',
    deliveries_max: 1,
    dead_letter_topic: 'dead',
  })
  const consumer = { topic: 'orders', consumer_id: body['consumer_id'] as number }
  const settleNext = async (route: string) => {
    const taken = await post('/consumer/consume', { ...consumer, max_messages: 1 })
    const [message] = taken.body['messages'] as readonly { ack_id: string }[]
    await post(`/consumer/${route}`, { ...consumer, ack_ids: [message!.ack_id] })
  }
  let resume: (() => void) | undefined
  cluster.script = async ({ method, payload }, next) => {
    if (method !== RpcMethod.PRODUCE || resume !== undefined) return next()
    // Another read manager's move stores the same batch first.
    await cluster.partition('dead', 1).produce(Uint8Array.from(payload.subarray(4)))
    await new Promise<void>((resolve) => (resume = resolve))
    return next()
  }
  await publish(cluster, { topic: 'orders' }, ['a'])
  const nacking = settleNext('nack')
  await eventually(() => expect(resume).toBeDefined())
  expect((await redrive()).body).toMatchObject({ moved: 1, left: 0 })
  await settleNext('ack')
  const settledCount = cluster.callsOf(RpcMethod.SETTLE).length
  resume!()
  await nacking
  // The rejected extension, and the nack that ends the move.
  await eventually(() => expect(cluster.callsOf(RpcMethod.SETTLE)).toHaveLength(settledCount + 2))
  expect(await textsOf('dead')).toEqual([])
})
