import { BrokerError } from '@sluice/domain'
import { Batcher, type BatcherOptions } from '@sluice/foundation'

/** The estimated cost of one HTTP response, in steps of a `Task`. A batcher counts it to decide when to yield. */
export const RESPONSE_STEPS = 64

/** Returns a serial batcher for one step of the commands on jobs. */
export function jobBatcher<Item, Result>(
  name: string,
  countMax: number,
  serve: BatcherOptions<Item, Result>['serve'],
  stepsPerCall = 1,
): Batcher<Item, Result> {
  return new Batcher({ name, countMax, serve, serial: { stepsPerCall, failsWaiting: isOutage } })
}

/**
 * Returns whether an error should also fail the waiting calls. During an outage, one batch after another would
 * otherwise wait for its own timeout.
 */
function isOutage(error: unknown): boolean {
  return error instanceof BrokerError && error.retriable
}
