import { readBatchHeader } from '@sluice/domain'
import {
  decodePartitionCommand,
  type PartitionSnapshot,
  type PartSnapshots,
  withoutLeases,
  withUnknownEndings,
} from '@sluice/partition'
import { type AcceptedState, partOfTable, type Remains } from '@sluice/persistence'
import { type Entry, EntryKind, type GroupStorage } from '@sluice/raft'
import { type DamagedPartition, rebuildCancellations, rebuildCursors } from './surviving-jobs.js'

const READ_BYTES = 1024 * 1024
/** Without reliable proofs, a missing or outdated row of these could complete a failed job, or drop a new one. */
const NEEDING_PROOFS = ['consumer_leases', 'outcome_chunks', 'held_keys']

export type Log = Pick<GroupStorage, 'compactedIndex' | 'lastIndex' | 'term' | 'read'>
type Position = NonNullable<Remains['position']>

/**
 * Returns the state with which a partition continues after a loss. It errs towards redelivery and duplicates: a part
 * that failed its check is emptied, because an altered key or position could make the partition drop new messages.
 */
export async function acceptedStateOf(
  remains: Remains,
  log: Log,
  partition: DamagedPartition,
): Promise<Pick<AcceptedState, 'state' | 'outcomes'>> {
  const { consumers } = partition
  const lostTables = lostTablesOf(remains, consumers.keys())
  const isLost = (table: string): boolean => lostTables.includes(table)
  const stored = isLost('partition_state') ? undefined : remains.position
  const position = stored ?? (await positionIn(log, remains))
  const { logStart, nextOffset } = position
  const lostParts = new Set<string | undefined>(lostTables.map(partOfTable))
  // Every readable aborted range still hides messages.
  lostParts.delete('transactions')
  const parts: Partial<PartSnapshots> = Object.fromEntries(
    Object.entries(remains.parts).filter(([name]) => !lostParts.has(name)),
  )
  // A reconstructed position can include messages that the stored spans do not describe.
  const lacksSpans = stored === undefined || isLost('priority_spans')
  const state: PartitionSnapshot = {
    cursors: [],
    sequences: [],
    ...parts,
    ...position,
    ...(lacksSpans && { prioritySpans: logStart < nextOffset ? [{ from: logStart, to: nextOffset }] : [] }),
  }
  // Without the stored index, the leases may already include some of the entries that the log applies next.
  const mayRepeat = stored === undefined && position.appliedIndex < log.lastIndex
  const hasOutcomes = stored !== undefined && !isLost('outcome_chunks')
  if (isLost('consumer_cursors')) {
    const unusable = stored === undefined ? [...lostTables, ...NEEDING_PROOFS] : lostTables
    const { cursors, outcomes } = await rebuildCursors(partition, logStart, unusable)
    return { state: { ...state, cursors }, outcomes: hasOutcomes ? outcomes : 'none' }
  }
  const hasLeases = !isLost('consumer_leases') && !mayRepeat
  const rows = (remains.parts.cursors ?? []).map((row) => (hasLeases ? row : { ...row, leases: [] }))
  const kept = isLost('job_outcomes')
    ? await rebuildCancellations(partition, rows, hasOutcomes)
    : { cursors: rows, outcomes: [] }
  const { cursors, outcomes } = hasLeases
    ? { cursors: kept.cursors, outcomes: [] }
    : withoutLeases(kept.cursors, logStart, (consumerId) => consumers.get(consumerId) ?? true)
  return {
    state: { ...state, cursors: isLost('outcome_chunks') ? cursors.map(withUnknownEndings) : cursors },
    outcomes: [...kept.outcomes, ...outcomes],
  }
}

function lostTablesOf({ damagedTables, parts }: Remains, consumerIds: Iterable<number>): readonly string[] {
  if (!damagedTables.includes('row_proofs')) return damagedTables
  const stored = new Set(parts.cursors?.map(({ consumerId }) => consumerId))
  const hasCursors = [...consumerIds].every((id) => stored.has(id))
  return [...damagedTables, ...NEEDING_PROOFS, ...(hasCursors ? [] : ['consumer_cursors'])]
}

export async function* entriesOf(
  log: Log,
  lastIndex: number,
  after = log.compactedIndex,
): AsyncIterable<Entry> {
  for (let next = after + 1; next <= lastIndex;) {
    const entries = await log.read(next, lastIndex, READ_BYTES)
    next += entries.length
    yield* entries
  }
}

/** Returns the earliest position from which the log appends only batches that are not stored. */
async function positionIn(log: Log, { batches, parts, position }: Remains): Promise<Position> {
  let appliedIndex = log.compactedIndex
  let nextOffset = batches?.to ?? position?.nextOffset ?? 0
  for (const { cursor } of parts.cursors ?? []) nextOffset = Math.max(nextOffset, cursor)
  for await (const { kind, index, data } of entriesOf(log, log.lastIndex)) {
    const command = kind === EntryKind.COMMAND ? decodePartitionCommand(data) : undefined
    if (command?.kind === 'trim') nextOffset = Math.max(nextOffset, command.logStart)
    if (command?.kind !== 'append') continue
    const { baseOffset } = readBatchHeader(command.batch)
    if (baseOffset >= (batches?.to ?? 0)) {
      nextOffset = baseOffset
      break
    }
    appliedIndex = index
  }
  const isRowCurrent =
    position?.nextOffset === nextOffset &&
    position.appliedIndex >= appliedIndex &&
    position.appliedIndex <= log.lastIndex
  // Then probably only the row's proof is lost.
  if (isRowCurrent) appliedIndex = position.appliedIndex
  return {
    appliedIndex,
    appliedTerm: log.term(appliedIndex) ?? 0,
    nextOffset,
    logStart: batches?.from ?? nextOffset,
  }
}
