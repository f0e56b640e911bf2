import { Duplex } from 'node:stream'
import { setImmediate } from 'node:timers/promises'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { Connection } from '../src/connection.js'
import { FrameKind, frameSizeBytes } from '../src/frame.js'
import { DEFAULT_LIMITS } from '../src/limits.js'

const payload = new Uint8Array(7)
const frame = { kind: FrameKind.MESSAGE, method: 1, id: 0, payload }

/** Size of each write that reached the socket. */
let writes: number[]
let connection: Connection

beforeEach(() => {
  writes = []
  const socket = new Duplex({
    read: () => undefined,
    write: (chunk: Uint8Array, _encoding, done) => {
      writes.push(chunk.length)
      done()
    },
  })
  connection = new Connection({
    socket,
    limits: DEFAULT_LIMITS,
    version: 2,
    onFrame: () => undefined,
    onClose: () => undefined,
  })
})

afterEach(() => connection.close(new Error('the test is over')))

test('the frames of one event loop turn are batched into one write', async () => {
  connection.send(frame)
  connection.send(frame)
  expect(writes).toEqual([])
  await setImmediate()
  expect(writes).toEqual([2 * frameSizeBytes(payload)])
})

test('flushed frames are sent immediately, and only once', async () => {
  connection.send(frame)
  connection.send(frame)
  connection.flush()
  expect(writes).toEqual([2 * frameSizeBytes(payload)])
  connection.flush()
  await setImmediate()
  expect(writes).toEqual([2 * frameSizeBytes(payload)])
  connection.send(frame)
  await setImmediate()
  expect(writes).toEqual([2 * frameSizeBytes(payload), frameSizeBytes(payload)])
})

test('an enqueued frame waits for the flush', async () => {
  connection.enqueue(frame)
  await setImmediate()
  expect(writes).toEqual([])
  connection.flush()
  expect(writes).toEqual([frameSizeBytes(payload)])
})
