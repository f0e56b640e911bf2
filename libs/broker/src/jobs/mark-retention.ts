import type { FailureMarks, LeaseOperation } from '@sluice/partition'
import type { PartitionLeader } from '../replica/partition-replica.js'

/** Pages of 32 offsets that have a failure mark, per consumer and partition. */
export const MARKED_PAGES_MAX = 250_000
/** How long a mark outlasts its message, for a redrive that has already read the dead letter. */
export const MARK_KEPT_MS = 10 * 60_000

/** Returns the ids of the groups that a consumer has replaced, or `undefined` while this broker does not know the consumer. */
export type PredecessorsOf = (consumerId: number) => readonly number[] | undefined

/** A consumer's marks and the log start at one append time. */
interface Sample {
  readonly at: number
  readonly logStart: number
  readonly marks: FailureMarks
}

/** Decides when failure marks are forgotten: some time after their messages, or beyond the limit. */
export class MarkRetention {
  readonly #predecessorsOf: PredecessorsOf
  /** By consumer id. */
  readonly #samples = new WeakMap<PartitionLeader, Map<number, Sample>>()

  constructor(predecessorsOf: PredecessorsOf) {
    this.#predecessorsOf = predecessorsOf
  }

  /**
   * Returns the operation that is due, if any.
   * @param neededFrom returns the lowest offset at which a discarded or claimed job may have a dead letter left
   */
  next(leader: PartitionLeader, consumerId: number, neededFrom: () => number): LeaseOperation | undefined {
    const { outcomeLog, logStart, cursor } = leader.proposedLeases(consumerId)
    const marks = outcomeLog?.marks
    if (marks === undefined) return undefined
    const excessCount = marks.pageCount - MARKED_PAGES_MAX
    const dueTo =
      excessCount > 0
        ? Math.min(marks.endOfPages(excessCount), cursor)
        : this.#obsoleteTo(leader, consumerId, { marks, logStart })
    if (dueTo <= marks.first) return undefined
    const before =
      excessCount > 0
        ? dueTo
        : Math.min(dueTo, neededFrom(), this.#inheritedFrom(leader, consumerId, marks.first))
    if (before <= marks.first) return undefined
    this.#samples.get(leader)?.delete(consumerId)
    return { kind: 'forget-marks', consumerId, before }
  }

  /**
   * Returns the lowest offset from `from` on at which a replaced group may have a result or a cancellation. Without its mark,
   * a job that the consumer has run again and discarded would inherit that status. A failure ends with its dead letter.
   */
  #inheritedFrom(leader: PartitionLeader, consumerId: number, from: number): number {
    const predecessorIds = this.#predecessorsOf(consumerId)
    if (predecessorIds === undefined) return from
    let lowest = Infinity
    for (const id of predecessorIds) {
      const { completed = [], cancelled = [] } = leader.proposedLeases(id).outcomeLog?.summary.segments ?? {}
      for (const segment of [...completed, ...cancelled])
        if (segment.to > from) lowest = Math.min(lowest, segment.from)
    }
    return lowest
  }

  #obsoleteTo(
    leader: PartitionLeader,
    consumerId: number,
    {
      marks,
      logStart,
    }: {
      readonly marks: Pick<FailureMarks, 'first' | 'firstAddedSince' | 'copy'>
      readonly logStart: number
    },
  ): number {
    if (marks.first >= logStart) return 0
    const samples = this.#samples.get(leader) ?? new Map<number, Sample>()
    const sample = samples.get(consumerId)
    const at = leader.replica.appendTime
    if (sample !== undefined) {
      if (at - sample.at < MARK_KEPT_MS) return 0
      const to = marks.firstAddedSince(sample.marks, sample.logStart)
      if (to > marks.first) return to
    }
    for (const id of samples.keys()) if (!leader.replica.committed.jobConsumers.has(id)) samples.delete(id)
    this.#samples.set(leader, samples.set(consumerId, { at, logStart, marks: marks.copy() }))
    return 0
  }
}
