import { randomBytes } from 'node:crypto'
import type { LeaseRequest } from '@sluice/contracts'
import type { Gap } from './partition-reader.js'
import type { PartitionReplica } from './partition-replica.js'

/**
 * Ends the leases of offsets whose messages were compacted away: nobody can be given them. Should it fail, they are found
 * again when the lease is over.
 */
export function settleGaps(
  replica: Pick<PartitionReplica, 'moveCursor'>,
  { consumerId, requestId }: { readonly consumerId: number; readonly requestId: string },
  gaps: readonly Gap[],
): void {
  if (gaps.length === 0) return
  const messages = gaps.map(({ from, to }) => ({ requestId, from, to }))
  replica.moveCursor({ kind: 'acknowledge', consumerId, messages }).catch(() => undefined)
}

/** Has the consumer be done with gaps that are free, or next. */
export async function passGaps(
  replica: Pick<PartitionReplica, 'moveCursor'>,
  { consumerId, now }: { readonly consumerId: number; readonly now: number },
  gaps: readonly Gap[],
): Promise<void> {
  const requestId = randomBytes(16).toString('hex')
  const leased = gaps.map(({ from, to }) =>
    replica.moveCursor({
      kind: 'lease',
      consumerId,
      requestId,
      from,
      to,
      holder: 0,
      at: now,
      until: now,
    }),
  )
  settleGaps(replica, { consumerId, requestId }, gaps)
  await Promise.all(leased)
}

/** Ends the expired leases of messages that retention has deleted, so that they count as skipped. Resolves once that is committed. */
export function dropAbandoned(replica: PartitionReplica, consumerId: number): Promise<unknown> | undefined {
  const messages = replica.projection().leases(consumerId, replica.appendTime).abandoned()
  if (messages.length === 0) return undefined
  return replica.moveCursor({ kind: 'nack', consumerId, messages, until: 0, error: '' })
}

/** Undoes what an earlier attempt of a request received, because its response was lost. Returns `undefined` when that is nothing. */
export function takeBack(
  replica: PartitionReplica,
  { consumerId, requestId, holder }: Pick<LeaseRequest, 'consumerId' | 'requestId' | 'holder'>,
): Promise<unknown> | undefined {
  if (!replica.projection().leases(consumerId, replica.appendTime).hasReceived(requestId)) return undefined
  return replica.moveCursor({ kind: 'release', consumerId, requestId, holder, from: 0, orEarlier: true })
}
