import { applyTrims } from '../jobs/trims.js'
import { JOB_NOTES } from '../queue/note-table.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { isFinished, isGone } from '../rules/states.js'

const TRIM_INTERVAL_MS = 1000
const SWEEP_INTERVAL_MS = 30_000
const SWEPT_JOBS_MAX = 10_000

/** Trims the finished jobs, and deletes the notes that are no longer needed. */
export class Housekeeping {
  readonly #queue: SharedQueue
  readonly #onError: (error: unknown) => void
  #unswept: string[] = []
  #ranAt = -Infinity
  #sweptAt = performance.now()
  #running: Promise<void> | undefined

  constructor(queue: SharedQueue, onError: (error: unknown) => void) {
    this.#queue = queue
    this.#onError = onError
  }

  tick(): void {
    if (this.#running !== undefined || performance.now() - this.#ranAt < TRIM_INTERVAL_MS) return
    this.#running = applyTrims(this.#queue)
      .then(() => this.#sweep())
      .catch(this.#onError)
      .finally(() => {
        this.#ranAt = performance.now()
        this.#running = undefined
      })
  }

  async close(): Promise<void> {
    await this.#running
    await applyTrims(this.#queue).catch(this.#onError)
  }

  async #sweep(): Promise<void> {
    const { notes, statuses, store } = this.#queue
    if (!notes.isCrowded && performance.now() - this.#sweptAt < SWEEP_INTERVAL_MS) return
    this.#sweptAt = performance.now()
    await Promise.all([notes.refresh(), store.maintain?.()])
    const expired = notes.names('client').filter((id) => notes.get('client', id)!.expiresAt < Date.now())
    await Promise.all(expired.map((id) => notes.delete('client', id)))
    if (this.#unswept.length === 0)
      this.#unswept = [...new Set(JOB_NOTES.flatMap((kind) => notes.names(kind)))]
    const sweepJob = async (receiptId: string): Promise<void> => {
      const status = await statuses.read(receiptId)
      // The notes of a job that its ack has just discarded stay while there is room, because `waitUntilFinished()` can
      // still need its result.
      if (status.was_completed === true && !notes.isCrowded) return
      // A failed job keeps its data for a retry, and a completed job keeps the note that hides it.
      const kept = status.state === 'failed' ? 'data' : 'removed'
      const evicted = notes.isCrowded && isFinished(status) ? JOB_NOTES.filter((kind) => kind !== kept) : []
      await Promise.all((isGone(status) ? JOB_NOTES : evicted).map((kind) => notes.delete(kind, receiptId)))
    }
    await Promise.all(this.#unswept.splice(0, SWEPT_JOBS_MAX).map(sweepJob))
  }
}
