import { setImmediate as nextTurn } from 'node:timers/promises'
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { SluiceError } from '../src/index.js'
import { EditQueue } from '../src/publish/edit-queue.js'
import { stopClock } from './stopped-clock.js'

const TIMEOUT_MS = 1000

let clock: ReturnType<typeof stopClock>
let queue: EditQueue
beforeEach(() => {
  clock = stopClock()
  queue = new EditQueue(TIMEOUT_MS)
})
afterEach(() => void jest.restoreAllMocks())

const addMany = <Result>(send: (deadline: number) => Promise<Result>): Promise<Result>[] =>
  Array.from({ length: 100 }, (_, n) => queue.add({ lane: 'a', id: String(n) }, send))

test('a stalled topic has 32 requests in flight, and does not block another topic', async () => {
  const stalled = Promise.withResolvers<undefined>()
  const send = jest.fn(() => stalled.promise)
  const edits = addMany(send)
  await queue.add({ lane: 'b', id: '0' }, () => nextTurn())
  expect(send).toHaveBeenCalledTimes(32)
  stalled.resolve(undefined)
  await queue.flush()
  expect(send).toHaveBeenCalledTimes(edits.length)
})

test('waiting in a queue that makes progress does not use up the timeout', async () => {
  const edits = addMany(async (deadline) => {
    const remainingMs = deadline - performance.now()
    await nextTurn()
    clock.advance(TIMEOUT_MS)
    return Math.round(remainingMs)
  })
  expect(new Set(await Promise.all(edits))).toEqual(new Set([TIMEOUT_MS]))
})

test('after an outage has outlasted the timeout, the queued edits fail without being sent', async () => {
  const edits = addMany(async () => {
    await nextTurn()
    clock.advance(TIMEOUT_MS + 1)
    throw new SluiceError('NO_QUORUM', 'down', { retriable: true, outcome: 'unknown' })
  })
  const errors = await Promise.all(edits.map((edit) => edit.catch((error: unknown) => error as SluiceError)))
  expect(errors.filter(({ code, outcome }) => code === 'NO_QUORUM' && outcome === 'no')).toHaveLength(68)
  expect(await queue.add({ lane: 'a', id: '0' }, () => Promise.resolve('sent'))).toBe('sent')
})

test('an id that keeps failing does not fail the other queued edits', async () => {
  let count = 0
  const edits = addMany(async () => {
    const isFailing = ++count === 20
    await nextTurn()
    clock.advance(TIMEOUT_MS / 10)
    if (isFailing) throw new SluiceError('NOT_SLUICE', '502', { retriable: true, outcome: 'unknown' })
  })
  expect((await Promise.allSettled(edits)).filter(({ status }) => status === 'rejected')).toHaveLength(1)
})
