import { expect, test } from '@jest/globals'
import { intendedWaitOf } from '../src/requests/intended-wait.js'

test.each<[string, object | undefined, number, boolean]>([
  ['/consumer/consume?wait_ms=30000', undefined, 30_000, true],
  ['/consumer/consume', { wait_ms: 1e12 }, 30_000, true],
  ['/consumer/consume?wait_ms=0', undefined, 0, false],
  ['/consumer/consume?wait_ms=soon', undefined, 0, false],
  ['/consumer/ack', { may_wait: false }, 0, false],
  ['/topics/t.dead/redrive', { max_messages: 5 }, 0, false],
  ['/topics/t/messages', { rate: 5 }, 0, false],
])('%s with %j has %i ms more to respond, and waits: %s', (path, body, waitMs, waits) => {
  expect(intendedWaitOf(path, body)).toEqual({ waitMs, waits })
})
