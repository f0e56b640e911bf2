/* Released versions have stored these values, so they must never change. See `docs/internals/versioning.md`. */
import { expect, test } from '@jest/globals'
import type { MessageInput } from '@sluice/contracts'
import { delayedRecordOf } from '../src/produce/delays/scheduled-record.js'

test.each([
  ['a delay without a clock jump', { delayMs: 5000 }, 0, 1_000_000],
  ['a delay during a jump forward', { delayMs: 5000 }, 60_000, 1_060_000],
  ['a delay during a jump back', { delayMs: 5000 }, -60_000, 1_000_001],
  ['a due time during a jump forward', { deliverAt: 2_000_000 }, 60_000, 1_000_000],
])(
  "a delayed record's timestamp is after its arrival only if it needs a check: %s",
  (_, delay, jumpMs, timestamp) => {
    const message = { value: 'm', delay } as MessageInput
    const context = { request: {}, topic: {}, now: 1_000_000, jumpMs } as Parameters<
      typeof delayedRecordOf
    >[1]
    expect(delayedRecordOf(message, context).timestamp).toBe(timestamp)
  },
)
