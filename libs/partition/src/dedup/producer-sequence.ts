import { evictionCandidates } from '@sluice/foundation'
import type { SequenceRow } from '../rows.js'

/** Per partition. Above this, a producer without an open transaction is evicted. */
export const REMEMBERED_PRODUCERS_MAX = 1000

/** A producer that is idle for this long has no claim to its principal's share. Kafka forgets it after the same time. */
const ABANDONED_MS = 24 * 3_600_000

/** Per producer. As in Kafka, a retry of an older batch is rejected. */
const REMEMBERED_BATCHES_MAX = 5

/** Sequence numbers wrap around to 0, as in Kafka. */
const SEQUENCE_COUNT = 2 ** 31

export interface BatchIdentity {
  /** −1 disables duplicate suppression. */
  readonly producerId: bigint
  readonly producerEpoch: number
  readonly baseSequence: number
  readonly recordCount: number
}

export type SequenceVerdict =
  | { readonly kind: 'new' }
  | { readonly kind: 'duplicate'; readonly baseOffset: number }
  /** The batch is older than the stored ones, so storing it now would break the producer's order. */
  | { readonly kind: 'stale' }

/** Gaps in the sequence are allowed, because a failed batch leaves one. Going back is not. */
export function judgeSequence(known: SequenceRow | undefined, batch: BatchIdentity): SequenceVerdict {
  if (known === undefined || batch.producerEpoch > known.epoch) return { kind: 'new' }
  if (batch.producerEpoch < known.epoch) return { kind: 'stale' }
  for (const stored of known.batches)
    if (stored.sequence === batch.baseSequence && stored.count === batch.recordCount)
      return { kind: 'duplicate', baseOffset: stored.baseOffset }
  return batch.baseSequence > known.lastSequence ? { kind: 'new' } : { kind: 'stale' }
}

export interface TransactionalWriter {
  /** Set only if the batch is transactional. */
  readonly transactionalId?: string | undefined
  readonly principal?: string | undefined
  /** The id under which an authenticated producer's batches are stored outside transactions (ADR 63). */
  readonly alias?: bigint | undefined
}

/** Selects the rule for a producer that has several batches in flight, and retries each until it is stored. */
export interface StrictSequence extends TransactionalWriter {
  /** The sequence number of a batch that this producer still has to retry, if the partition has none of its batches. */
  readonly firstSequence: number | undefined
}

/**
 * Classifies a batch like `judgeSequence`, but allows no gap: the batch that belongs in the gap could never be stored
 * afterwards. An unknown producer may start at any number, because the partition may have forgotten it.
 */
function judgeStrictly(
  known: SequenceRow | undefined,
  batch: BatchIdentity,
  { firstSequence = batch.baseSequence }: StrictSequence,
): SequenceVerdict {
  if (known === undefined) return { kind: batch.baseSequence <= firstSequence ? 'new' : 'stale' }
  const verdict = judgeSequence(known, batch)
  if (verdict.kind === 'duplicate' || batch.producerEpoch < known.epoch) return verdict
  const next = batch.producerEpoch > known.epoch ? 0 : (known.lastSequence + 1) % SEQUENCE_COUNT
  return { kind: batch.baseSequence === next ? 'new' : 'stale' }
}

/**
 * Classifies the batch of a producer whose sequence may be split between its id and its alias, because the feature level
 * was raised, or because it writes both inside and outside transactions.
 * @param known the row that the batch would advance
 */
export function judgeAcross(
  known: SequenceRow | undefined,
  other: SequenceRow | undefined,
  batch: BatchIdentity,
  strict: StrictSequence,
): SequenceVerdict {
  const verdict = judgeStrictly(known ?? other, batch, strict)
  if (verdict.kind !== 'stale' || other === undefined) return verdict
  const second = judgeStrictly(other, batch, strict)
  const followsGap = judgeSequence(known, batch).kind === 'new'
  return second.kind === 'duplicate' || followsGap ? second : verdict
}

/** Chooses by time and then id, both of which are replicated, so that every replica evicts the same producer. */
export function producerToEvict(rows: readonly SequenceRow[], now: number): bigint {
  const oldest = longestIdle(rows)
  if (now - oldest.at > ABANDONED_MS) return oldest.producerId
  return longestIdle(evictionCandidates(rows, REMEMBERED_PRODUCERS_MAX)).producerId
}

function longestIdle(rows: readonly SequenceRow[]): SequenceRow {
  return rows.reduce((oldest, row) =>
    row.at < oldest.at || (row.at === oldest.at && row.producerId < oldest.producerId) ? row : oldest,
  )
}

export function advanceSequence(
  known: SequenceRow | undefined,
  batch: BatchIdentity,
  stored: { readonly baseOffset: number; readonly at: number; readonly principal: string | undefined },
): SequenceRow {
  const earlier = known !== undefined && known.epoch === batch.producerEpoch ? known.batches : []
  const { baseOffset, at, principal } = stored
  const batches = earlier.slice(1 - REMEMBERED_BATCHES_MAX)
  batches.push({ sequence: batch.baseSequence, count: batch.recordCount, baseOffset })
  const lastSequence = (batch.baseSequence + batch.recordCount - 1) % SEQUENCE_COUNT
  const row = { producerId: batch.producerId, epoch: batch.producerEpoch, lastSequence, batches, at }
  return principal === undefined ? row : { ...row, principal }
}
