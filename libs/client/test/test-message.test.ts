import { expect, test } from '@jest/globals'
import type { Message } from '../src/index.js'
import { createTestMessage } from '../src/testing/index.js'

test('a test message is a first attempt whose value is encoded as by publish()', () => {
  const message = createTestMessage({ id: 7 })
  expect([message.json(), message.text]).toEqual([{ id: 7 }, '{"id":7}'])
  expect(message).toMatchObject({ topic: 'test', partition: 'test.1', deliveryCount: 1, headers: {} })
  expect(message.group).toBe('workers')
  expect([message.isLastAttempt, message.settlement, 'key' in message]).toEqual([false, undefined, false])
  expect(createTestMessage(Buffer.from('hi')).text).toBe('hi')
  expect(() => createTestMessage(Buffer.of(255)).text).toThrow('is not UTF-8')
})

test('a test message has the given properties, and derives the others', async () => {
  const properties = {
    topic: 'mail',
    group: 'billing',
    partition: 'mail.2',
    offset: 3,
    timestamp: 4,
    receiptId: 'r',
    key: Buffer.of(255),
    dedupKey: 'd',
    headers: { type: 'a' },
    isTombstone: true,
    deliveryCount: 5,
    isLastAttempt: true,
    previousLeaseExpired: true,
    isLate: true,
  }
  const message = createTestMessage(null, { ...properties, signal: AbortSignal.abort(new Error('lost')) })
  expect(message).toMatchObject({ ...properties, jobId: 'mail.2:3:4', text: '' })
  expect(message.headerList).toEqual([{ name: 'type', value: Buffer.from('a') }])
  await expect(message.extend()).rejects.toThrow('lost')
})

test('a test message records a reused progress object as it was at each call', () => {
  const message = createTestMessage('')
  const progress = { page: 1 }
  message.progress(progress)
  progress.page++
  message.progress(progress)
  expect(message.progressValues).toEqual([{ page: 1 }, { page: 2 }])
})

test.each<[object, (message: Message) => void]>([
  [{ kind: 'ack' }, (message) => message.ack()],
  [{ kind: 'ack', result: 0 }, (message) => message.ack({ result: 0 })],
  [{ kind: 'nack', delayMs: 5, error: 'busy' }, (message) => message.nack({ delayMs: 5, error: 'busy' })],
  [{ kind: 'release', delayMs: 2000 }, (message) => message.release({ retryAfter: '2' })],
])('a test message records %j, and ignores later calls', (settlement, settle) => {
  const message = createTestMessage('')
  message.progress(1)
  settle(message)
  message.progress(2)
  message.nack()
  message.ack({ result: 9 })
  expect([message.settlement, message.progressValues]).toStrictEqual([settlement, [1]])
})

test('a test message rejects the options that a worker would reject', () => {
  const message = createTestMessage('')
  expect(() => message.nack({ delayMs: -1 })).toThrow('delayMs must be')
  expect(message.settlement).toBeUndefined()
})

test.each<[unknown, object, string]>([
  ['', { attempts: 2 }, 'has no option "attempts"'],
  ['', { deliveryCount: 0 }, 'deliveryCount must be'],
  ['', { key: 7 }, 'key'],
  ['a', { isTombstone: true }, 'tombstone'],
  [undefined, {}, 'undefined'],
])('createTestMessage() rejects %j with %j', (value, options, problem) => {
  expect(() => createTestMessage(value, options)).toThrow(problem)
})
