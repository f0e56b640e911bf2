import { applyTrims } from '../jobs/trims.js'
import { JOB_NOTES } from '../queue/note-table.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { isFinished, isGone } from '../rules/states.js'

const TRIM_INTERVAL_MS = 1000
/** A trim reads every job that its `count` keeps, so the pause after it is at least this multiple of its duration. */
const TRIM_PAUSE_FACTOR = 5
const TRIM_PAUSE_MS_MAX = 30_000
const SWEEP_INTERVAL_MS = 30_000
/** The interval while the worker knows no notes of jobs, or receives no jobs. */
const IDLE_SWEEP_INTERVAL_MS = 300_000
/** A sweep can scan the backlog for evicted tickets, so the pause after it is at least this multiple of its reads. */
const SWEEP_PAUSE_FACTOR = 20
const SWEEP_PAUSE_MS_MAX = 600_000
const SWEPT_JOBS_MAX = 10_000

/** Trims the finished jobs, and deletes the notes that are no longer needed. */
export class Housekeeping {
  readonly #queue: SharedQueue
  readonly #onError: (error: unknown) => void
  #unswept: string[] = []
  #dueAt = -Infinity
  #sweepDueAt = performance.now() + SWEEP_INTERVAL_MS
  #sweptAt = performance.now()
  /** Whether the worker has received a job since the last sweep. */
  #hasWorked = false
  #isRunning = false
  #isClosed = false

  constructor(queue: SharedQueue, onError: (error: unknown) => void) {
    this.#queue = queue
    this.#onError = onError
  }

  noteJob(): void {
    this.#hasWorked = true
  }

  tick(): void {
    const startedAt = performance.now()
    if (this.#isRunning || startedAt < this.#dueAt) return
    let trimMs = 0
    this.#isRunning = true
    void applyTrims(this.#queue)
      .then(() => {
        trimMs = performance.now() - startedAt
        return this.#isClosed ? undefined : this.#sweep()
      })
      .catch((error: unknown) => {
        if (!this.#isClosed) this.#onError(error)
      })
      .finally(() => {
        const pauseMs = Math.min(trimMs * TRIM_PAUSE_FACTOR, TRIM_PAUSE_MS_MAX)
        this.#dueAt = performance.now() + Math.max(pauseMs, TRIM_INTERVAL_MS)
        this.#isRunning = false
      })
  }

  /** Applies the remaining trims. It does not wait for a sweep, which can take long, and which any worker repeats. */
  async close(): Promise<void> {
    this.#isClosed = true
    await applyTrims(this.#queue).catch(this.#onError)
  }

  get #isSweepDue(): boolean {
    const now = performance.now()
    if (now < this.#sweepDueAt) return false
    if (this.#unswept.length > 0 || now >= this.#sweptAt + IDLE_SWEEP_INTERVAL_MS) return true
    return this.#hasWorked && this.#queue.notes.hasJobNotes
  }

  async #sweep(): Promise<void> {
    const { notes, statuses, store } = this.#queue
    if (!notes.isCrowded && !this.#isSweepDue) return
    this.#sweptAt = performance.now()
    this.#sweepDueAt = this.#sweptAt + SWEEP_INTERVAL_MS
    this.#hasWorked = false
    await Promise.all([notes.refresh(), store.maintain()])
    const expired = notes.names('client').filter((id) => notes.get('client', id)!.expiresAt < Date.now())
    await Promise.all(expired.map((id) => notes.delete('client', id)))
    if (this.#unswept.length === 0)
      this.#unswept = [...new Set(JOB_NOTES.flatMap((kind) => notes.names(kind)))]
    const ids = this.#unswept.splice(0, SWEPT_JOBS_MAX)
    const readAt = performance.now()
    const hidden = new Set(notes.names('removed'))
    const jobs = await Promise.all(
      ids.map(async (id) => ({ id, ...(await statuses.read(id, hidden.has(id))) })),
    )
    const pauseMs = Math.min((performance.now() - readAt) * SWEEP_PAUSE_FACTOR, SWEEP_PAUSE_MS_MAX)
    this.#sweepDueAt = Math.max(this.#sweepDueAt, readAt + pauseMs)
    // The notes of a job that its ack has just discarded stay while there is room, because `waitUntilFinished()` can
    // still need its result.
    const gone = jobs.filter((job) => isGone(job) && (job.was_completed !== true || notes.isCrowded))
    // A job that was hidden after its read may still exist, so the next sweep decides about that note.
    const forget = ({ id }: (typeof jobs)[number]): Promise<unknown>[] =>
      JOB_NOTES.filter((kind) => kind !== 'removed' || hidden.has(id)).map((kind) => notes.delete(kind, id))
    await Promise.all(gone.flatMap(forget))
    if (notes.isCrowded) await notes.refresh()
    if (!notes.isCrowded) return
    // A failed job keeps its data for a retry, and a completed job keeps the note that hides it.
    const evict = ({ id, state }: (typeof jobs)[number]): Promise<unknown>[] =>
      JOB_NOTES.filter((kind) => kind !== (state === 'failed' ? 'data' : 'removed')).map((kind) =>
        notes.delete(kind, id),
      )
    await Promise.all(jobs.filter(isFinished).flatMap(evict))
  }
}
