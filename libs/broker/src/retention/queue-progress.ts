import type { ConsumerInfo } from '@sluice/metadata'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { FinishMarks } from './finish-marks.js'

/** A message that must be kept, with everything after it. */
export interface Hold {
  readonly offset: number
  /** A phrase for operators, such as `group billing`. */
  readonly holder: string
  readonly consumer?: ConsumerInfo
}

export interface Readers {
  readonly consumers: readonly ConsumerInfo[]
  /** The Kafka group with the lowest committed offset, if any reads the partition. */
  readonly kafka: { readonly offset: number; readonly group: string } | undefined
}

/** Maximum number of consumers without a group that have their own marks. Further ones share those of the groups. */
const UNGROUPED_MAX = 1000

/** Maximum number of one consumer's messages that deletion passes while a dead letter blocks their key. */
const STALLED_MAX = 100_000

/** Without a group, a short-lived reader would finish the jobs that wait for their first worker. */
const NO_GROUP: Hold = { offset: 0, holder: 'the lack of a consumer group' }

/** Follows how far the consumers of one partition have finished it, during one leader's term. */
export class QueueProgress {
  /** The first unfinished message at the last sample. */
  hold = NO_GROUP
  /**
   * The offset before which every message had been finished for the whole period at the last sample, and has not been
   * reopened since.
   */
  dueBefore = 0
  /** The unfinished messages that the last sample has passed, because they wait for a redrive or a discard. */
  stalled: ReadonlySet<number> = new Set()
  readonly #leader: PartitionLeader
  /** Shared by all groups, so that the backlog of a deleted group is kept for one more period. */
  readonly #groups: FinishMarks
  /** By consumer id. They end with their consumer, so that a series of short-lived readers cannot prevent deletion. */
  #ungrouped = new Map<number, FinishMarks>()

  constructor(leader: PartitionLeader, groups: FinishMarks, isGroup: (consumerId: number) => boolean) {
    this.#leader = leader
    this.#groups = groups
    // Samples alone would miss a message that is reopened and finished again before the first, or between two of them.
    groups.rewind(leader.projection.lowestReopened)
    leader.projection.onReopen((consumerId, offset) => {
      this.dueBefore = Math.min(this.dueBefore, offset)
      const marks = isGroup(consumerId) ? this.#groups : this.#ungrouped.get(consumerId)
      marks?.rewind(offset)
    })
  }

  /** Records that the partition has no group, so that no message counts as finished. */
  restart(): void {
    this.hold = NO_GROUP
    this.dueBefore = 0
    this.#groups.rewind(0)
    this.#ungrouped.clear()
  }

  sample({ consumers, kafka }: Readers, nowMs: number, periodMs: number): void {
    let groupHold: Hold | undefined = kafka && { offset: kafka.offset, holder: `Kafka group ${kafka.group}` }
    // A Kafka group can commit an offset after the end. It then resets its position, so it has finished nothing.
    if (groupHold !== undefined && groupHold.offset > this.#leader.projection.nextOffset)
      groupHold = { ...groupHold, offset: 0 }
    let otherHold: Hold | undefined
    let dueBefore = Infinity
    let sharedOffset = Infinity
    const stalled = new Set<number>()
    const known = this.#ungrouped
    this.#ungrouped = new Map()
    for (const consumer of consumers) {
      const { id, groupName } = consumer
      const offset = firstAwaited(this.#leader, id, stalled)
      if (groupName !== undefined) {
        if (offset < (groupHold?.offset ?? Infinity))
          groupHold = { offset, holder: `group ${groupName}`, consumer }
        continue
      }
      if (offset < (otherHold?.offset ?? Infinity)) otherHold = { offset, holder: `consumer ${id}`, consumer }
      if (this.#ungrouped.size === UNGROUPED_MAX) {
        sharedOffset = Math.min(sharedOffset, offset)
        continue
      }
      const marks = known.get(id) ?? FinishMarks.at(offset)
      this.#ungrouped.set(id, marks)
      dueBefore = Math.min(dueBefore, marks.sample(offset, nowMs, periodMs))
    }
    // Their period starts once they are finished.
    for (const offset of this.stalled) if (!stalled.has(offset)) this.#groups.rewind(offset)
    this.stalled = stalled
    groupHold ??= NO_GROUP
    this.hold = otherHold !== undefined && otherHold.offset < groupHold.offset ? otherHold : groupHold
    sharedOffset = Math.min(sharedOffset, groupHold.offset)
    this.dueBefore = Math.min(dueBefore, this.#groups.sample(sharedOffset, nowMs, periodMs))
  }
}

/** Returns a consumer's first unfinished offset that no dead letter blocks, and adds the earlier ones to `stalled`. */
export function firstAwaited(
  leader: PartitionLeader,
  consumerId: number,
  stalled = new Set<number>(),
): number {
  const first = leader.projection.firstUnfinished(consumerId)
  const leases = leader.proposedLeases(consumerId)
  if (leases.counts.parked === 0) return first
  const sizeMax = stalled.size + STALLED_MAX
  const parkedKeys = new Set<number | undefined>()
  // A blocked list can begin before a proposed log start.
  for (const lease of leases.startingAt(0)) {
    // After a seek, a job that is being cancelled can have a lease there.
    if (lease.from >= leases.cursor) break
    const isStalled = lease.state === 'parked' || (lease.state === 'blocked' && parkedKeys.has(lease.key))
    if (!isStalled || stalled.size >= sizeMax) return Math.max(lease.from, first)
    parkedKeys.add(lease.key)
    if (lease.state === 'blocked') for (const offset of lease.offsets) stalled.add(offset)
    else for (let offset = lease.from; offset < lease.to; offset++) stalled.add(offset)
  }
  return leases.cursor
}
