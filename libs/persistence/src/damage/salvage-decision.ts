import { invariant } from '@sluice/foundation'
import { partOfTable } from '../partition-state/stored-parts.js'

/** Each takes a connection. */
const REWRITES_AT_ONCE = 4

export interface StateOwner {
  /** The Raft groups in this broker's write-ahead log. */
  groupIds(): Iterable<number>
  /** Returns true if a partition's state is obsolete, or can be copied from another broker. */
  isReplaceable(groupId: number): Promise<boolean>
  readonly local?: LocalStates | undefined
}

/** The resident state that this broker has in memory, or can replay from its log. */
export interface LocalStates {
  has(groupId: number): boolean
  /** Returns the index of an open replica's last flush. */
  flushedIndex?(groupId: number): number | undefined
  /** Returns false if the stored state could not be replaced yet. */
  rewrite(groupId: number): Promise<boolean>
}

export interface StateSalvage {
  /** The partitions whose state was discarded. They are marked as incompletely restored, and keep their batches. */
  readonly discarded?: readonly number[]
  /** The partitions whose state has no other copy. Their rows are left as they are. */
  readonly irreplaceable?: readonly number[]
}

/**
 * `corrupt` rows can never be read, whereas a `failed-read` may pass. `truncated` rows are no longer in their file. With
 * `no-rows`, the table cannot be read, but the partition has stored nothing in it.
 */
export type Loss = 'incomplete' | 'corrupt' | 'truncated' | 'failed-read' | 'no-rows'
/** By Raft group id. */
export type Losses = ReadonlyMap<number, Loss>

export interface DamagedTable {
  readonly name: string
  losses(): Promise<Losses>
  /** Rebuilds the indexes if that makes any of these partitions complete. */
  reindex(groupIds: readonly number[]): Promise<boolean>
  /** Gives the table new files. The `damaged` partitions keep their readable rows, and still fail their checks. */
  rewrite(groups: {
    readonly discarded: readonly number[]
    readonly damaged: readonly number[]
  }): Promise<void>
}

/** One partition's loss in a table, and the copies that could repair it. */
export interface DamagedPartition {
  readonly groupId: number
  readonly loss: Loss
  /** See `StateOwner`. */
  readonly isReplaceable: boolean
  /** True if this broker's memory or log has the table's rows. */
  readonly hasLocalCopy: boolean
}

/** The lists have Raft group ids. */
export type SalvagePlan =
  | { readonly kind: 'leave'; readonly irreplaceable: readonly number[] }
  | {
      readonly kind: 'repair'
      readonly needsNewFiles: boolean
      readonly discarded: readonly number[]
      /** The other partitions, which keep their readable rows. */
      readonly damaged: readonly number[]
      /** The damaged partitions to restore from memory or the log. */
      readonly local: readonly number[]
      /** The damaged partitions that new files alone do not repair. */
      readonly lacking: readonly number[]
    }

/**
 * Chooses each partition's best source: another replica, then this broker's memory or log, then new indexes. The
 * indexes come last, because a write may have missed a row through the damaged one.
 *
 * Without another replica's copy, the kind of loss decides:
 *
 * - `incomplete` rows are readable, but differ from their proof. They are rewritten if memory or the log has them.
 *   Otherwise they are kept, and the indexes are rebuilt if that completes them.
 * - `corrupt` rows are on an invalid page, or in a missing file. They are rewritten if memory or the log has them.
 *   Otherwise the whole table is left as it is.
 * - `truncated` rows were beyond the end of the file. They are rewritten if memory or the log has them. Otherwise the
 *   readable rows move to new files.
 * - After a `failed-read`, which may pass, the whole table is left as it is.
 * - With `no-rows`, the table gets new files.
 */
export function planSalvage(partitions: readonly DamagedPartition[]): SalvagePlan {
  const damaged = partitions.filter(({ isReplaceable }) => !isReplaceable)
  if (damaged.some(mustKeepPages)) return { kind: 'leave', irreplaceable: idsOf(damaged) }
  // A free space map, for example, belongs to no partition.
  const isDamageOutsideRows = partitions.length === 0
  return {
    kind: 'repair',
    needsNewFiles: isDamageOutsideRows || partitions.some(hasSource) || partitions.some(isUnreadable),
    discarded: idsOf(partitions.filter(({ isReplaceable }) => isReplaceable)),
    damaged: idsOf(damaged),
    local: idsOf(damaged.filter(hasSource)),
    lacking: idsOf(damaged.filter(hasStoredRows)),
  }
}

function mustKeepPages({ loss, hasLocalCopy }: DamagedPartition): boolean {
  const mayBeIntact = loss === 'failed-read'
  const isLastCopy = loss === 'corrupt' && !hasLocalCopy
  return mayBeIntact || isLastCopy
}

const hasSource = (one: DamagedPartition): boolean => one.isReplaceable || one.hasLocalCopy
const isUnreadable = ({ loss }: DamagedPartition): boolean => loss !== 'incomplete'
const hasStoredRows = ({ loss }: DamagedPartition): boolean => loss !== 'no-rows'
const idsOf = (some: readonly DamagedPartition[]): number[] => some.map(({ groupId }) => groupId)

/** Carries out `planSalvage`. */
export async function salvageTable(table: DamagedTable, owner: StateOwner): Promise<StateSalvage> {
  const partitions = await damagedPartitions(table, owner)
  const plan = planSalvage(partitions)
  if (plan.kind === 'leave') return { irreplaceable: plan.irreplaceable }
  const { discarded, damaged } = plan
  invariant(
    discarded.length + damaged.length === partitions.length,
    'the plan covers every damaged partition',
  )
  if (plan.needsNewFiles) await table.rewrite({ discarded, damaged })
  const restored = await restoreLocally(owner, plan.local)
  const irreplaceable = await lackingAfterReindex(
    table,
    plan.lacking.filter((id) => !restored.has(id)),
  )
  return { discarded, ...(irreplaceable.length > 0 && { irreplaceable }) }
}

async function damagedPartitions(table: DamagedTable, owner: StateOwner): Promise<DamagedPartition[]> {
  const isResident = partOfTable(table.name) !== undefined || table.name === 'partition_state'
  const partitions = []
  for (const [groupId, loss] of await table.losses())
    partitions.push({ groupId, loss, isReplaceable: await owner.isReplaceable(groupId) })
  // A replica may have closed during those requests.
  return partitions.map((one) => ({
    ...one,
    hasLocalCopy: isResident && owner.local?.has(one.groupId) === true,
  }))
}

async function restoreLocally(
  { local }: StateOwner,
  groupIds: readonly number[],
): Promise<ReadonlySet<number>> {
  const restored = new Set<number>()
  for (let at = 0; at < groupIds.length; at += REWRITES_AT_ONCE)
    await Promise.all(
      groupIds.slice(at, at + REWRITES_AT_ONCE).map(async (groupId) => {
        invariant(local !== undefined, 'a local repair has a source')
        if (await local.rewrite(groupId)) restored.add(groupId)
      }),
    )
  return restored
}

async function lackingAfterReindex(
  table: DamagedTable,
  groupIds: readonly number[],
): Promise<readonly number[]> {
  if (groupIds.length === 0 || !(await table.reindex(groupIds))) return groupIds
  const losses = await table.losses()
  return groupIds.filter((groupId) => losses.has(groupId))
}
