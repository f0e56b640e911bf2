import { afterEach, expect, jest, test } from '@jest/globals'
import type { Notes } from '../src/queue/notes.js'
import { Presence } from '../src/queue/presence.js'

afterEach(() => {
  jest.useRealTimers()
})

test("a client's note does not expire after a failed renewal", async () => {
  jest.useFakeTimers()
  let expiresAt = 0
  let callCount = 0
  const set = (_kind: string, _id: string, note: { expiresAt: number }): Promise<void> => {
    if (++callCount === 2) return Promise.reject(new Error('the cluster is unreachable'))
    expiresAt = note.expiresAt
    return Promise.resolve()
  }
  await new Presence({ set } as unknown as Notes).announce('worker')
  for (let seconds = 0; seconds < 200; seconds++) {
    await jest.advanceTimersByTimeAsync(1000)
    expect(expiresAt).toBeGreaterThan(Date.now())
  }
})
