import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { Delivery, type DeliveryOwner } from '../src/consume/held/delivery.js'
import { PendingNacks } from '../src/consume/settle/pending-nacks.js'
import type { MessageFields } from '../src/consume/handler/received-message.js'

interface Job extends Partial<MessageFields> {
  readonly delayMs?: number
}

beforeEach(() => void jest.useFakeTimers({ now: 0 }))
afterEach(() => void jest.useRealTimers())

/** Nacks a job at time 0, and returns what is sent. @param throwsAt when the handler throws */
function nack({ delayMs, ...fields }: Job, throwsAt: number): object[] {
  const sent: object[] = []
  const nacks = new PendingNacks((_, failure, sentDelayMs) =>
    sent.push({ at: Date.now(), error: failure?.error, delayMs: sentDelayMs }),
  )
  const message = { partition: 't.1', offset: 0, timestamp: 0, ack_id: 'a', ...fields }
  const delivery = new Delivery({ topic: 't', deliveriesMax: 5 } as DeliveryOwner, message, false)
  delivery.isRedelivered = !delivery.isLastWith(delayMs)
  nacks.add(delivery, delayMs)
  jest.advanceTimersByTime(throwsAt)
  nacks.send(delivery, { error: 'boom' })
  return sent
}

test.each<[Job, object]>([
  [{}, { at: 500 }],
  [{ delayMs: 0 }, { at: 500, delayMs: 0 }],
  [{ delayMs: 2000 }, { at: 2000, delayMs: 500 }],
  [{ delayMs: 60_000 }, { at: 5000, delayMs: 55_500 }],
  [{ expires_in_ms: 4000, retry_delay_ms: 0 }, { at: 400 }],
  [{ expires_in_ms: 4000, retry_delay_ms: 3900 }, { at: 10 }],
  [{ expires_in_ms: 300, retry_delay_ms: 0 }, { at: 30 }],
  [
    { expires_in_ms: 2100, retry_delay_ms: 0, delayMs: 2000 },
    { at: 2000, delayMs: 10 },
  ],
])('a handler that continues after a nack makes the retry of %j only a moment later', (job, sent) => {
  expect(nack(job, 6000)).toEqual([sent])
})

test.each<[Job, number, number | undefined]>([
  [{}, 499, undefined],
  [{ expires_in_ms: 5, retry_delay_ms: 0 }, 0, undefined],
  [{ delayMs: 1000 }, 0, 1000],
  [{ delayMs: 60_000 }, 4200, 56_000],
  [{ delivery_count: 5 }, 4999, undefined],
])('the nack of %j stores an error that is thrown after %i ms', (job, at, delayMs) => {
  expect(nack(job, at)).toEqual([{ at, error: 'boom', delayMs }])
})

test('the nack of a last attempt waits for at most five seconds', () => {
  expect(nack({ delivery_count: 5 }, 6000)).toEqual([{ at: 5000 }])
})
