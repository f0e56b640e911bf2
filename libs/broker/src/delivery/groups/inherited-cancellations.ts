import { type AppendedCancellation, BrokerError, type CancelledFor } from '@sluice/domain'
import type { MetadataState } from '@sluice/metadata'

/**
 * Returns a function that updates the groups for which a job is cancelled. It adds the groups that have taken over from
 * any of them, and omits the deleted ones.
 */
export function cancellationHeirs(
  state: MetadataState,
  topic: string,
): (cancelledFor: CancelledFor) => CancelledFor {
  const heirs = new Map<number, readonly number[]>()
  const heirsOf = (id: number): readonly number[] => {
    if (!heirs.has(id)) {
      const successors = state.successorsOf({ topic, id }).map((one) => one.id)
      heirs.set(id, state.wasDeregistered(id) ? successors : [id, ...successors])
    }
    return heirs.get(id)!
  }
  return (cancelledFor) =>
    Object.fromEntries(
      Object.entries(cancelledFor).flatMap(([id, at]) => heirsOf(Number(id)).map((heir) => [heir, at])),
    )
}

/**
 * Rejects a batch of due messages whose cancellations name a deleted group, or lack a group that has taken over from a
 * named one. That successor may already have copied its predecessor's jobs, and would run the cancelled ones. Call it
 * in the turn of the event loop that proposes the batch.
 * @throws BrokerError OVERLOADED
 */
export function checkHeirs(
  state: MetadataState,
  { topic, name }: { readonly topic: string; readonly name: string },
  cancellations: readonly AppendedCancellation[],
): void {
  const withHeirs = cancellationHeirs(state, topic)
  const byJob = new Map<number, Record<string, number>>()
  for (const [index, id, at] of cancellations) (byJob.get(index) ?? byJob.set(index, {}).get(index)!)[id] = at
  for (const given of byJob.values())
    if (Object.keys(withHeirs(given)).join() !== Object.keys(given).join())
      throw new BrokerError(
        'OVERLOADED',
        `a group that has cancelled a due job of ${name} was just replaced or deleted; retry the release`,
        { component: 'broker', outcome: 'no' },
      )
}
