import type { Consumer } from '../consume/consumer.js'
import type { Delivery } from '../consume/held/delivery.js'
import type { Batch } from '../consume/held/held-deliveries.js'
import { MESSAGES_MAX } from '../consume/options.js'

/** Why a transaction was not committed. A handler that nacks or releases a message causes a rollback without failures. */
export interface Rollback {
  readonly failures: ReadonlyMap<Delivery, unknown>
  /** False if one of the failed messages may have caused the failure of the others. */
  readonly isAttributed: boolean
}

export interface BatchParts {
  readonly consumer: Consumer
  readonly isRateLimited: boolean
  /** The ids of the newest jobs that the worker has released after a rollback, until it receives them again. */
  readonly rolledBack: Set<string>
  /** Applies deliveries in one transaction. Resolves with `undefined` once it is committed. */
  readonly transact: (part: Batch) => Promise<Rollback | undefined>
  readonly fail: (delivery: Delivery, error: unknown) => void
  /** Called with the error of a batch for which no message has used up an attempt. */
  readonly onError: (error: unknown) => void
}

/**
 * Applies a batch, and acks or nacks each message. A transaction commits all its messages or none, because a failed one may
 * have written. After a rollback, the rest is applied in halves, so that only a message that fails itself uses up an attempt.
 * Under a rate limit, every run of a message needs a permit, so the rest is released, and applied one by one when it is redelivered.
 */
export async function applyBatch(
  batch: Batch,
  { consumer, isRateLimited, rolledBack, transact, fail, onError }: BatchParts,
): Promise<void> {
  const unattributed: unknown[] = []
  const apply = async (given: Batch): Promise<void> => {
    for (const delivery of given) if (delivery.followsFailure) consumer.release(delivery)
    // The consumer recognises a batch that has timed out by its identity.
    const part = given.every(isRunning) ? given : given.filter(isRunning)
    if (part.length === 0) return
    const rollback = await transact(part)
    if (rollback === undefined) {
      for (const delivery of part) consumer.ack(delivery)
      return
    }
    for (const [delivery, error] of rollback.failures)
      if (!rollback.isAttributed) unattributed[0] ??= error
      else if (!delivery.followsFailure) fail(delivery, error)
    const rest = part.filter(isRunning)
    if (isRateLimited) {
      for (const delivery of rest) {
        if (!stopIfAsked(consumer, delivery)) consumer.release(delivery)
        rolledBack.add(delivery.message.jobId)
        if (rolledBack.size > MESSAGES_MAX) rolledBack.delete(rolledBack.values().next().value!)
      }
      return
    }
    const half = Math.ceil(rest.length / 2)
    await apply(rest.slice(0, half))
    await apply(rest.slice(half))
  }
  for (const delivery of batch) delivery.isAckDeferred = true
  for (const part of withRetriesApart(batch, rolledBack)) await apply(part)
  // This reports the leases that have expired, and acknowledges nothing.
  for (const delivery of batch) if (delivery.state === 'lost') consumer.ack(delivery)
  if (unattributed.length > 0 && (isRateLimited || batch.every(({ state }) => state === 'acked')))
    onError(unattributed[0])
}

/** Settles a delivery that must not be committed, because of a cancellation or a shutdown. Returns false for any other. */
export function stopIfAsked(consumer: Consumer, delivery: Delivery): boolean {
  if (delivery.cancellation !== undefined) consumer.release(delivery)
  else if (delivery.interruption !== undefined) consumer.fail(delivery, undefined)
  else return false
  return true
}

export function isRunning({ state }: Delivery): boolean {
  return state === 'running'
}

/** A timeout fails every message of its transaction, so a message that has failed before gets its own. */
function withRetriesApart(batch: Batch, rolledBack: Set<string>): readonly Batch[] {
  const parts: Delivery[][] = []
  let followsRetry = true
  for (const delivery of batch) {
    const { message } = delivery
    const isRedelivery = message.deliveryCount > 1 || message.previousLeaseExpired
    const isRetry = (rolledBack.size > 0 && rolledBack.delete(message.jobId)) || isRedelivery
    if (isRetry || followsRetry) parts.push([delivery])
    else parts.at(-1)!.push(delivery)
    followsRetry = isRetry
  }
  return parts.length === 1 ? [batch] : parts
}
