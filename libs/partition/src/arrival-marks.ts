/** Samples per retention period, which sets the precision of message ages. */
const MARKS_PER_AGE = 16

export interface ArrivalBounds {
  /** Messages before this offset arrived at least the retention period ago. */
  readonly olderBefore: number
  /** Messages from this offset on arrived less than the retention period ago. */
  readonly youngerFrom: number
}

/** A `detached` replica knows no leader. */
type ReplicaRole = 'leader' | 'follower' | 'detached'

interface Mark {
  readonly end: number
  readonly atMs: number
  /** An upper bound of the partition's end at that time, once one is known. Only a leader's `end` is exact. */
  endMax: number | undefined
}

/**
 * Samples a partition's end offset on the monotonic clock, so that a wrong client or server clock makes retention
 * neither keep messages forever nor delete them early.
 */
export class ArrivalMarks {
  /** Oldest first. */
  #marks: Mark[] = []

  /** @param ageMs the retention period that `bounds` will be called with */
  note(end: number, nowMs: number, ageMs: number, role: ReplicaRole = 'leader'): void {
    // The partition was restored to an earlier state, so the marks no longer describe its messages.
    if (end < (this.#marks.at(-1)?.end ?? 0)) this.#marks = []
    // The messages that a lagging replica has received since a mark may be much older than that mark.
    if (role !== 'detached') for (const mark of this.#marks) mark.endMax ??= end
    const newest = this.#marks.at(-1)
    if (newest !== undefined && nowMs - newest.atMs < ageMs / MARKS_PER_AGE) return
    const firstYoung = this.#marks.findIndex(({ atMs }) => nowMs - atMs < ageMs)
    const needed = firstYoung < 0 ? this.#marks.length - 1 : firstYoung - 1
    if (needed > 0) this.#marks.splice(0, needed)
    this.#marks.push({ end, atMs: nowMs, endMax: role === 'leader' ? end : undefined })
  }

  bounds(nowMs: number, ageMs: number): ArrivalBounds {
    const old = this.#marks.findLast(({ atMs }) => nowMs - atMs >= ageMs)
    const young = this.#marks.find(({ atMs }) => nowMs - atMs < ageMs)
    return { olderBefore: old?.end ?? 0, youngerFrom: young?.endMax ?? Number.POSITIVE_INFINITY }
  }
}
