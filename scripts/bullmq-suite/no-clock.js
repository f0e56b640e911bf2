/**
 * Replaces `sinon`. The broker would not follow a fake clock, so the real one keeps running, and a test that moves its
 * clock fails. BullMQ installs a fake clock for whole files, although some of their tests never use it.
 */
import { createRequire } from 'node:module'
import { resolve } from 'node:path'
import { NEEDS_CLOCK } from './comparison.js'

export const { createSandbox, restore, spy, stub } = createRequire(resolve('package.json'))('sinon')

let isClockUsed = false

export function useFakeTimers() {
  return new Proxy(
    {},
    {
      get(_clock, name) {
        if (name === 'restore') return () => undefined
        isClockUsed = true
        throw new Error(NEEDS_CLOCK)
      },
    },
  )
}

// A worker catches the error of a processor that moves the clock, so the test could otherwise pass.
globalThis.afterEach(() => {
  const wasUsed = isClockUsed
  isClockUsed = false
  if (wasUsed) throw new Error(NEEDS_CLOCK)
})
