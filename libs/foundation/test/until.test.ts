import { expect, test } from '@jest/globals'
import { until, WaitAbortedError } from '../src/testing/index.js'

const LONG_MS = 600_000

test('a probe that throws or returns false is repeated', async () => {
  let calls = 0
  await until(() => {
    if (++calls === 1) throw new Error('not ready')
    return calls === 3
  }, LONG_MS)
  expect(calls).toBe(3)
})

test('a timeout throws the explanation', async () => {
  const waiting = until(
    () => false,
    0,
    () => 'no leader',
  )
  await expect(waiting).rejects.toThrow(/^no leader$/)
})

test('a probe can abort the wait', async () => {
  const error = new WaitAbortedError('the process exited')
  await expect(until(() => Promise.reject(error), LONG_MS)).rejects.toBe(error)
})
