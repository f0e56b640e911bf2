import { encodeSparseBatch, isAbortedGap, readBatchHeader, stampBatch, toOffset } from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import type { OffsetSpan, StoredBatch } from '@sluice/partition'
import { type BatchRange, digestOfBatches, isRestoring, type Stores } from '@sluice/persistence'
import { firstIntactRun, intactRuns, readIntact } from './intact-batches.js'
import type { OtherReplicas } from './other-replicas.js'
import type { QuarantineReads } from './quarantine-reads.js'

const PAGE_BYTES = 1024 * 1024
/** The log index of a batch that replaces lost ones. It is the lowest, so any compaction in the Raft log replaces the batch. */
const SKIPPED_INDEX = 1

/** Offsets whose batches were damaged or missing in this broker's database. */
export type Damaged = BatchRange &
  (
    | { readonly state: 'repaired' | 'skipped' }
    | { readonly state: 'lost' }
    | { readonly state: 'repairing'; readonly reason: string }
  )

export interface RepairOptions {
  /** Replaces the batches that no replica has with empty ones. */
  readonly skipsLost: boolean
  /** If false, offsets count as lost even though a lagging replica has not reached them. */
  readonly awaitsLagging: boolean
}

interface Parts {
  readonly stores: Pick<Stores, 'batches' | 'ranges' | 'snapshots' | 'damage'>
  readonly others: Pick<OtherReplicas, 'batches'>
  readonly quarantine: QuarantineReads
  readonly onSkipped?: (groupId: number, skipped: readonly OffsetSpan[]) => void
}

/**
 * Reads the retained batches of a range, and replaces the damaged and missing ones with another replica's. Damage that
 * extends past the range's end is included.
 */
export async function* repairRange(
  parts: Parts,
  range: BatchRange,
  options: RepairOptions,
): AsyncGenerator<Damaged> {
  const { stores } = parts
  const { groupId } = range
  let isAfterDamage = false
  /** The end of the damage that has been handled. */
  let covered = 0
  for (let at = range.from; at < range.to || isAfterDamage;) {
    const { end } = await readIntact(stores.batches, {
      groupId,
      offset: at,
      bytesMax: at < range.to ? PAGE_BYTES : 0,
    })
    isAfterDamage = false
    if (end > at) {
      at = end
      continue
    }
    const stored = await stores.ranges.digest({ groupId, from: 0, to: 0 })
    if (stored === undefined || at >= stored.nextOffset) return
    const { logStart, nextOffset, appliedIndex } = stored
    if (at < logStart) {
      at = logStart
      continue
    }
    // A restore compares and replaces the batches itself.
    if (isRestoring(appliedIndex)) {
      yield { ...range, state: 'repairing', reason: 'the partition is being restored' }
      return
    }
    if (await stores.batches.recoverHidden(groupId, at, options.skipsLost)) continue
    const [next] = await firstIntactRun(stores, { groupId, from: at, to: nextOffset })
    // The batches were being moved or compacted during the first read.
    if (next !== undefined && next.baseOffset <= at) {
      at = next.lastOffset + 1
      continue
    }
    const before = await stores.batches.batchAt(groupId, at)
    const begin =
      before === undefined ? at : before.lastOffset < at ? before.lastOffset + 1 : before.baseOffset
    const hole = { groupId, from: Math.max(begin, covered, logStart), to: next?.baseOffset ?? nextOffset }
    const damaged = await fill(parts, hole, { ...options, appliedIndex, nextOffset })
    if (damaged === undefined) continue
    yield damaged
    isAfterDamage = damaged.to < hole.to
    at = damaged.to
    covered = at
  }
}

/** Returns the offsets of a range that an operator has skipped. */
export async function skippedIn(stores: Parts['stores'], range: BatchRange): Promise<readonly OffsetSpan[]> {
  const skipped: OffsetSpan[] = []
  for await (const run of intactRuns(stores, range)) skipped.push(...skippedSpans(run))
  return skipped
}

/** Recognises the batches of `emptyBatchFor`, also after a restore. An empty compacted batch has its arrival time. */
export function skippedSpans(batches: readonly Pick<StoredBatch, 'bytes'>[]): readonly OffsetSpan[] {
  return batches.flatMap(({ bytes }) => {
    const { baseOffset, lastOffsetDelta, recordCount, maxTimestamp } = readBatchHeader(bytes)
    const isSkipped = recordCount === 0 && maxTimestamp === 0 && !isAbortedGap(bytes)
    return isSkipped ? { from: baseOffset, to: baseOffset + lastOffsetDelta + 1 } : []
  })
}

/** Fills the start of a hole. Returns `undefined` if batches have returned from quarantine, which may have changed the hole. */
async function fill(
  parts: Parts,
  hole: BatchRange,
  options: RepairOptions & { readonly appliedIndex: number; readonly nextOffset: number },
): Promise<Damaged | undefined> {
  const { stores, others, quarantine } = parts
  const fetched = await others.batches(hole, options.appliedIndex, { isFinal: options.skipsLost })
  const isSkipped = fetched.kind === 'found' && fetched.batches.some(({ index }) => index === SKIPPED_INDEX)
  if (isSkipped) quarantine.expedite()
  if ((isSkipped || fetched.kind !== 'found') && (await quarantine.readIfDue())) return undefined
  if (fetched.kind === 'unknown') return { ...hole, state: 'repairing', reason: fetched.reason }
  if (fetched.kind === 'found') {
    // Such a batch comes from a compaction that this replica has not applied yet.
    const batches = fetched.batches.filter(({ lastOffset }) => lastOffset < options.nextOffset)
    if (batches.length === 0) return { ...hole, state: 'repairing', reason: 'this replica is lagging' }
    invariant(batches[0]!.baseOffset <= hole.from, 'a copy fills a hole from its start')
    const end = await replace(parts, hole.groupId, batches, fetched.sourceIndex)
    return { ...hole, to: Math.min(end, hole.to), state: 'repaired' }
  }
  if (fetched.isLagging && options.awaitsLagging)
    return { ...hole, state: 'repairing', reason: 'another replica has not reached them yet' }
  if (quarantine.isInDoubt(hole))
    return { ...hole, state: 'repairing', reason: 'the disk reports I/O errors, which may pass' }
  const lost = { ...hole, to: fetched.to }
  if (!options.skipsLost) return { ...lost, state: 'lost' }
  invariant(lost.to <= hole.to, 'only offsets without an intact batch are skipped')
  await replace(parts, hole.groupId, [await emptyBatchFor(stores, lost)])
  return { ...lost, state: 'skipped' }
}

/** Returns the offset after the batches. */
async function replace(
  { stores, onSkipped }: Parts,
  groupId: number,
  batches: readonly StoredBatch[],
  sourceIndex?: number,
): Promise<number> {
  const range = { groupId, from: batches[0]!.baseOffset, to: batches.at(-1)!.lastOffset + 1 }
  await stores.ranges.replace(range, { batches, digest: digestOfBatches(batches), sourceIndex })
  const skipped = skippedSpans(batches)
  if (skipped.length > 0) onSkipped?.(groupId, skipped)
  return range.to
}

/** Consumers pass an empty batch as they pass compacted messages. It has a neighbour's term, so that terms never decrease. */
export async function emptyBatchFor(
  stores: Parts['stores'],
  { groupId, from, to }: BatchRange,
): Promise<StoredBatch> {
  // The log start offset may be inside the damaged batch.
  const baseOffset = (await stores.ranges.batchAt(groupId, from)) ?? from
  const [neighbour] = await firstIntactRun(stores, { groupId, from: Math.max(0, baseOffset - 1), to: to + 1 })
  const bytes = encodeSparseBatch({ records: [], offsetCount: to - baseOffset, maxTimestamp: 0 })
  stampBatch(
    bytes,
    toOffset(baseOffset),
    neighbour === undefined ? 1 : readBatchHeader(neighbour.bytes).leaderEpoch,
  )
  return {
    baseOffset,
    lastOffset: to - 1,
    term: neighbour?.term ?? 1,
    index: SKIPPED_INDEX,
    maxTimestamp: 0,
    bytes,
  }
}
