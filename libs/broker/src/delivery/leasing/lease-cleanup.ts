import type { LeaseRequest } from '@sluice/contracts'
import type { Skips } from '@sluice/partition'
import type { Gap } from '../reading/gaps.js'
import { unusedRequestId } from '../ids.js'
import type { PartitionLeader } from '../../replica/partition-replica.js'

/** Acknowledges leased offsets that have no message. If that fails, they are found again when the lease expires. */
export function settleGaps(
  leader: PartitionLeader,
  { consumerId, requestId }: { readonly consumerId: number; readonly requestId: string },
  gaps: readonly Gap[],
): void {
  if (gaps.length === 0) return
  const messages = gaps.map(({ from, to }) => ({ requestId, from, to }))
  const knownFrom = noteSkipped(leader, consumerId, gaps)
  if (knownFrom > 0) leader.updateConsumer({ kind: 'track', consumerId, knownFrom }).catch(() => undefined)
  leader.updateConsumer({ kind: 'acknowledge', consumerId, messages }).catch(() => undefined)
}

/**
 * Adds the filtered messages among the gaps to the metrics, and returns the offset before which jobs become `unknown`.
 * That is the end of the last `removed` gap: another leader or a backup may still have its messages, and must not
 * report them as completed. The other gaps are hidden on every replica.
 */
export function noteSkipped(leader: PartitionLeader, consumerId: number, gaps: readonly Gap[]): number {
  let knownFrom = 0
  let filteredCount = 0
  for (const { from, to, cause } of gaps)
    if (cause === 'removed') knownFrom = Math.max(knownFrom, to)
    else if (cause === 'filtered') filteredCount += to - from
  if (filteredCount > 0) leader.countFiltered(consumerId, filteredCount)
  return knownFrom
}

/** Returns the fields with which a filtered consumer's `block` operation passes gaps. */
export function skipsOfBlock(
  leader: PartitionLeader,
  consumerId: number,
  gaps: readonly Gap[],
): { readonly skips: Skips } {
  return { skips: { ranges: [], knownFrom: noteSkipped(leader, consumerId, gaps) } }
}

/** Moves a consumer past offsets that have no message, by leasing and immediately acknowledging them. */
export async function passGaps(
  leader: PartitionLeader,
  { consumerId, now }: { readonly consumerId: number; readonly now: number },
  gaps: readonly Gap[],
): Promise<void> {
  const requestId = unusedRequestId()
  const leased = gaps.map(({ from, to }) =>
    leader.updateConsumer({
      kind: 'lease',
      consumerId,
      requestId,
      from,
      to,
      attempt: 0,
      at: now,
      until: now,
    }),
  )
  settleGaps(leader, { consumerId, requestId }, gaps)
  await Promise.all(leased)
}

/** Ends the expired leases of deleted or cancelled messages. Returns `undefined` if there are none. */
export function dropAbandoned(
  leader: PartitionLeader,
  consumerId: number,
  leases = leader.proposedLeases(consumerId),
): Promise<unknown> | undefined {
  const messages = leases.abandoned()
  if (messages.length === 0) return undefined
  return leader.updateConsumer({ kind: 'nack', consumerId, messages, until: 0, error: '' })
}

/** Requeues what an earlier attempt of the request leased. Returns `undefined` if there is nothing. */
export function requeueEarlier(
  leader: PartitionLeader,
  { consumerId, requestId, attempt }: Pick<LeaseRequest, 'consumerId' | 'requestId' | 'attempt'>,
): Promise<unknown> | undefined {
  if (!leader.projection.hasReceived(consumerId, requestId)) return undefined
  return leader.updateConsumer({ kind: 'requeue', consumerId, requestId, attempt, from: 0, orEarlier: true })
}
