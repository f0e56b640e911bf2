import { createHash } from 'node:crypto'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { hashOfKey, newKey } from '@sluice/access'
import type { ManagerAnswer } from '@sluice/broker/testing'
import { RpcMethod } from '@sluice/contracts'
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

const post = (path: string, body: object, key = ADMIN): Promise<ManagerAnswer> =>
  running.call('POST', path, body, key)
const redrive = (body = {}, key = ADMIN): Promise<ManagerAnswer> => post('/topics/dead/redrive', body, key)
const keyOfMove = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 32)

/** The messages that a topic still has. */
async function textsOf(topic: string): Promise<readonly string[]> {
  const { body } = await running.call(
    'GET',
    `/topics/${topic}/messages?partition=1&offset=0&max_messages=100`,
    undefined,
    ADMIN,
  )
  return (body['messages'] as readonly { message: string }[]).map(({ message }) => message)
}

function keyFor(...scopes: readonly string[]): typeof ADMIN {
  const { id, key } = newKey()
  running.cluster.metadata.propose({
    kind: 'create-access-key',
    at: Date.now(),
    id,
    hash: hashOfKey(key),
    scopes,
  })
  return { authorization: `Bearer ${key}` }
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
async function fail(
  topic: string,
  text: string,
  prepare?: (consumerId: number) => Promise<void>,
): Promise<void> {
  const terms = { ack: 'each', deliveries_max: 1, dead_letter_topic: 'dead', start: 'latest' }
  const { body } = await post('/consumer/register', { topic, ...terms })
  const consumer = { topic, consumer_id: body['consumer_id'] as number }
  await prepare?.(consumer.consumer_id)
  await publish(running.cluster, { topic }, [text])
  const taken = await post('/consumer/consume', { ...consumer, max_messages: 1 })
  const ackIds = (taken.body['messages'] as readonly { ack_id: string }[]).map(({ ack_id }) => ack_id)
  await post('/consumer/nack', { ...consumer, ack_ids: ackIds })
  await post('/consumer/consume', consumer)
  await eventually(async () => {
    const size = await running.call(
      'GET',
      `/size?topic=${topic}&consumer_id=${consumer.consumer_id}`,
      undefined,
      ADMIN,
    )
    expect(size.body).toMatchObject({ size: 0 })
  })
  expect((await post('/consumer/deregister', consumer)).status).toBe(200)
}

test('a forged dead letter is not moved, blocks no real one, and stays in the dead-letter topic', async () => {
  await append('producer', 'dead', claiming('payments', 'forged'))
  await fail('orders', 'real')
  await append('producer', 'dead', { ...claiming('payments', 'plain'), headers: [] })
  expect((await redrive({ dry_run: true })).body).toMatchObject({ moved: 1, skipped: 2, left: 3 })
  const { body } = await redrive()
  expect(body).toMatchObject({
    moved: 1,
    skipped: 2,
    left: 2,
    message: expect.stringContaining('message 0 of dead.1'),
  })
  expect(await textsOf('orders')).toEqual(['real', 'real'])
  expect(await textsOf('dead')).toEqual(['forged', 'plain'])

  // The forged message is now in a batch that a read manager wrote.
  await fail('orders', 'later')
  expect((await redrive()).body).toMatchObject({ moved: 1, skipped: 2, left: 2 })
  expect(await textsOf('payments')).toEqual([])
})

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

test('a dead letter of a deleted or forbidden topic blocks no other, and can be redriven later', async () => {
  await append('0.3.0', 'dead', claiming('deleted', 'orphan'))
  await append('0.3.0', 'dead', claiming('payments', 'payment'))
  await fail('orders', 'order')
  const narrow = keyFor('admin:dead', 'publish:orders')
  expect((await redrive({}, narrow)).body).toMatchObject({ moved: 1, skipped: 2, left: 2 })
  expect((await redrive({}, narrow)).body).toMatchObject({ code: 'FORBIDDEN' })
  expect(await textsOf('payments')).toEqual([])
  expect((await redrive()).body).toMatchObject({ moved: 1, skipped: 1, left: 1 })
  expect(await textsOf('payments')).toEqual(['payment'])
  expect((await redrive()).body).toMatchObject({ code: 'TOPIC_NOT_FOUND' })
  expect(await textsOf('dead')).toEqual(['orphan'])
})

test('a producer that uses the idempotency key of a move first suppresses no message', async () => {
  const decoy = { ...claiming('orders', 'decoy'), headers: [] }
  const groupOf = (topic: string): number => running.cluster.groupOf(topic, 1)
  await fail('orders', 'real', (consumerId) =>
    append('producer', 'dead', decoy, keyOfMove(`${groupOf('orders')}/0/${consumerId}`)),
  )
  expect(await textsOf('dead')).toEqual(['decoy', 'real'])
  await append('producer', 'orders', decoy, keyOfMove(`${groupOf('dead')}/1/redrive`))
  expect((await redrive()).body).toMatchObject({ moved: 1 })
  expect(await textsOf('orders')).toEqual(['real', 'decoy', 'real'])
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
