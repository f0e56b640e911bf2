/**
 * How often per retention period a partition's end offset is sampled. Message ages are known to within this fraction of
 * the period.
 */
const MARKS_PER_AGE = 16

/** The offsets that bound which messages of a partition are known to be older, or newer, than a given age. */
export interface ArrivalBounds {
  /** Messages before this offset are known to have arrived at least the retention period ago. */
  readonly olderBefore: number
  /** Messages from this offset on are known to have arrived less than the retention period ago. */
  readonly youngerFrom: number
}

/**
 * Samples a partition's end offset over time, on this process's monotonic clock. Messages before a sampled offset
 * arrived before the sample was taken, and the others later. Retention uses the samples so that a wrong client or
 * server clock neither keeps messages forever nor deletes them early.
 */
export class ArrivalMarks {
  /** Samples of the partition's end offset, each with the monotonic time at which it was taken, oldest first. */
  #marks: { readonly end: number; readonly atMs: number }[] = []

  /**
   * Records the partition's current end offset.
   * @param nowMs the current monotonic time
   * @param ageMs the retention period that `bounds` will be called with
   */
  note(end: number, nowMs: number, ageMs: number): void {
    // The partition was restored to an earlier state, so the marks no longer describe its messages.
    if (end < (this.#marks.at(-1)?.end ?? 0)) this.#marks = []
    const newest = this.#marks.at(-1)
    if (newest !== undefined && nowMs - newest.atMs < ageMs / MARKS_PER_AGE) return
    const firstYoung = this.#marks.findIndex(({ atMs }) => nowMs - atMs < ageMs)
    const needed = firstYoung < 0 ? this.#marks.length - 1 : firstYoung - 1
    if (needed > 0) this.#marks.splice(0, needed)
    this.#marks.push({ end, atMs: nowMs })
  }

  bounds(nowMs: number, ageMs: number): ArrivalBounds {
    const old = this.#marks.findLast(({ atMs }) => nowMs - atMs >= ageMs)
    const young = this.#marks.find(({ atMs }) => nowMs - atMs < ageMs)
    return { olderBefore: old?.end ?? 0, youngerFrom: young?.end ?? Number.POSITIVE_INFINITY }
  }
}
