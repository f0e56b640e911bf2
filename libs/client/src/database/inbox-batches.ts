import type { Consumer } from '../consume/consumer.js'
import type { Delivery } from '../consume/delivery.js'
import type { Batch } from '../consume/held-deliveries.js'

/** Why a transaction was not committed. A handler that nacks or releases a message causes a rollback without failures. */
export interface Rollback {
  readonly failures: ReadonlyMap<Delivery, unknown>
  /** False if one of the failed messages may have caused the failure of the others. */
  readonly isAttributed: boolean
}

export interface BatchParts {
  readonly consumer: Consumer
  /** Applies deliveries in one transaction. Resolves with `undefined` once it is committed. */
  readonly transact: (part: Batch) => Promise<Rollback | undefined>
  readonly fail: (delivery: Delivery, error: unknown) => void
  /** Called with the error of a batch whose messages have all succeeded in smaller transactions. */
  readonly onError: (error: unknown) => void
}

/**
 * Applies a batch, and acks or nacks each message. A transaction commits all its messages or none, because a failed one may
 * have written. After a rollback, the rest is applied in halves, so that only a message that fails itself uses up an attempt.
 */
export async function applyBatch(
  batch: Batch,
  { consumer, transact, fail, onError }: BatchParts,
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
    const half = Math.ceil(rest.length / 2)
    await apply(rest.slice(0, half))
    await apply(rest.slice(half))
  }
  for (const delivery of batch) delivery.isAckDeferred = true
  for (const part of withRetriesApart(batch)) await apply(part)
  // This reports the leases that have expired, and acknowledges nothing.
  for (const delivery of batch) if (delivery.state === 'lost') consumer.ack(delivery)
  if (unattributed.length > 0 && batch.every(({ state }) => state === 'acked')) onError(unattributed[0])
}

export function isRunning({ state }: Delivery): boolean {
  return state === 'running'
}

/** A timeout fails every message of its transaction, so a message that has failed before gets its own. */
function withRetriesApart(batch: Batch): readonly Batch[] {
  const parts: Delivery[][] = []
  for (const delivery of batch) {
    const last = parts.at(-1)
    if (last?.[0]!.message.deliveryCount === 1 && delivery.message.deliveryCount === 1) last.push(delivery)
    else parts.push([delivery])
  }
  return parts.length === 1 ? [batch] : parts
}
