import type { PartitionInfo } from '../entities/entities.js'
import { ErasedOffsets, type ErasedRun } from '../entities/erased-offsets.js'
import { type MetadataOutcome, rejected } from './outcome.js'
import type { ClusterTables } from './tables.js'
import type { CommandOf } from '../command/command.js'

/** Maximum number of individually deleted messages per partition, without the feature `erasedRuns`. */
export const ERASED_MESSAGES_MAX = 1000
/** Per partition, which is enough for any pattern in a million offsets. Every broker and manager holds them in memory. */
export const ERASED_RUNS_MAX = 32_768

const NONE = new ErasedOffsets()
const converted = new WeakMap<readonly number[], ErasedOffsets>()

/** Returns a partition's erased offsets. Some may be before its start. */
export function erasedOf({
  erased,
  erasedRuns,
}: Pick<PartitionInfo, 'erased' | 'erasedRuns'>): ErasedOffsets {
  if (erasedRuns !== undefined) return new ErasedOffsets(erasedRuns)
  if (erased === undefined) return NONE
  if (!converted.has(erased)) converted.set(erased, NONE.with(erased))
  return converted.get(erased)!
}

export function eraseMessages(
  tables: ClusterTables,
  command: CommandOf<'erase-message'> | CommandOf<'erase-messages'>,
): MetadataOutcome {
  const { groupId, logStart } = command
  const partition = tables.partitions.get(groupId)
  if (partition === undefined) return partitionNotFound(groupId)
  if (command.kind === 'erase-message' && partition.erasedRuns === undefined)
    return eraseListed(tables, partition, command)
  const offsets = command.kind === 'erase-message' ? [command.offset] : command.offsets
  const changed = withErased(partition, offsets, logStart)
  if (changed.erasedRuns.length > ERASED_RUNS_MAX)
    return limitReached(partition, `${ERASED_RUNS_MAX} ranges with individually deleted messages`)
  return replace(tables, partition, changed)
}

/**
 * Erases dead letters unless a redrive has claimed them, or claims them for a redrive unless they are erased. The result
 * lists as `lost` the offsets for which the other has come first, and those that have been deleted. A redrive either republishes
 * or requeues a dead letter, and `contested` lists those for which another redrive has chosen differently.
 */
export function claimLetters(tables: ClusterTables, command: CommandOf<'claim-letters'>): MetadataOutcome {
  const { groupId, offsets, isDiscard, isRequeue = false } = command
  const partition = tables.partitions.get(groupId)
  if (partition === undefined) return partitionNotFound(groupId)
  const from = Math.max(command.logStart, partition.claims?.from ?? 0)
  const [claimed, erased] = [new ErasedOffsets(partition.claims?.runs), erasedOf(partition)]
  const isLost = (offset: number): boolean =>
    offset < from || (claimed.has(offset) ? isDiscard : !isDiscard && erased.has(offset))
  const won = offsets.filter((offset) => !isLost(offset))
  const requeued = new ErasedOffsets(partition.claims?.requeued).with(
    isRequeue ? won.filter((offset) => !claimed.has(offset)) : [],
  )
  const claims = { from, runs: claimed.with(isDiscard ? [] : won).runs, requeued: requeued.runs }
  const changed = withErased({ ...partition, claims }, isDiscard ? won : [], from)
  // A discard of the oldest dead letter needs one more run until the log start passes it.
  if (
    Math.max(changed.claims!.runs.length, changed.claims!.requeued!.length, changed.erasedRuns.length) >
    ERASED_RUNS_MAX + 1
  )
    return limitReached(partition, `${ERASED_RUNS_MAX} ranges with individually deleted messages`)
  const contested = won.filter((offset) => requeued.has(offset) !== isRequeue)
  return { ...replace(tables, partition, changed), result: { lost: offsets.filter(isLost), contested } }
}

function withErased(
  partition: PartitionInfo,
  offsets: readonly number[],
  logStart: number,
): PartitionInfo & { readonly erasedRuns: readonly ErasedRun[] } {
  const { erased: _, claims, ...others } = partition
  const from = Math.max(logStart, claims?.from ?? 0)
  const kept = (runs?: readonly ErasedRun[]): readonly ErasedRun[] => new ErasedOffsets(runs).from(from).runs
  return {
    ...others,
    erasedRuns: erasedOf(partition).with(offsets).from(logStart).runs,
    ...(claims && { claims: { from, runs: kept(claims.runs), requeued: kept(claims.requeued) } }),
  }
}

function eraseListed(
  tables: ClusterTables,
  partition: PartitionInfo,
  { offset, logStart }: CommandOf<'erase-message'>,
): MetadataOutcome {
  const erased = (partition.erased ?? []).filter((one) => one >= logStart)
  if (erased.includes(offset)) return { result: {}, changes: {} }
  if (erased.length >= ERASED_MESSAGES_MAX)
    return limitReached(partition, `${ERASED_MESSAGES_MAX} individually deleted messages`)
  return replace(tables, partition, { ...partition, erased: [...erased, offset] })
}

function replace(tables: ClusterTables, partition: PartitionInfo, changed: PartitionInfo): MetadataOutcome {
  tables.replacePartition(partition, changed)
  return { result: {}, changes: { partitions: [changed] } }
}

function limitReached({ name }: PartitionInfo, limit: string): MetadataOutcome {
  return rejected(
    'INVALID_REQUEST',
    `partition ${name} has reached its limit of ${limit}: redrive or discard its oldest dead letters first`,
    'offset',
  )
}

function partitionNotFound(groupId: number): MetadataOutcome {
  return rejected('PARTITION_NOT_FOUND', `no partition has Raft group id ${groupId}`, 'partition')
}
