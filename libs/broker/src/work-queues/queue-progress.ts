import type { ConsumerInfo } from '@sluice/metadata'
import type { LeaderProjection } from '@sluice/partition'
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
  readonly #projection: LeaderProjection
  /** Shared by all groups, so that the backlog of a deleted group is kept for one more period. */
  readonly #groups = new FinishMarks(0)
  /** By consumer id. They end with their consumer, so that a series of short-lived readers cannot prevent deletion. */
  #ungrouped = new Map<number, FinishMarks>()

  constructor(projection: LeaderProjection, isGroup: (consumerId: number) => boolean) {
    this.#projection = projection
    // Samples alone would miss a message that is reopened and finished again between two of them.
    projection.onReopen((consumerId, offset) => {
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
    if (groupHold !== undefined && groupHold.offset > this.#projection.nextOffset)
      groupHold = { ...groupHold, offset: 0 }
    let otherHold: Hold | undefined
    let dueBefore = Infinity
    let sharedOffset = Infinity
    const known = this.#ungrouped
    this.#ungrouped = new Map()
    for (const consumer of consumers) {
      const { id, groupName } = consumer
      const offset = this.#projection.firstUnfinished(id)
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
      const marks = known.get(id) ?? new FinishMarks(offset)
      this.#ungrouped.set(id, marks)
      dueBefore = Math.min(dueBefore, marks.sample(offset, nowMs, periodMs))
    }
    groupHold ??= NO_GROUP
    this.hold = otherHold !== undefined && otherHold.offset < groupHold.offset ? otherHold : groupHold
    sharedOffset = Math.min(sharedOffset, groupHold.offset)
    this.dueBefore = Math.min(dueBefore, this.#groups.sample(sharedOffset, nowMs, periodMs))
  }
}
