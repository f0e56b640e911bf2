import type { JobsOptions } from 'bullmq'
import type { Notes } from '../queue/notes.js'
import { keepOf, keepsNothing } from '../rules/keep.js'

type Flag = 'priorities' | 'removeOnComplete'

/**
 * Records permanently that a queue has jobs with a priority, or jobs whose `removeOnComplete` keeps nothing. Scans look
 * for such jobs only if the flag is set, so it is stored before the job is published. That applies at every feature
 * level, because a process of version 0.9.0 can join the queue at any time.
 */
export class Flags {
  readonly #notes: Notes
  readonly #raised = new Map<Flag, Promise<void>>()

  constructor(notes: Notes) {
    this.#notes = notes
  }

  async raiseFor({ priority, removeOnComplete }: JobsOptions): Promise<void> {
    if (priority) await this.raise('priorities')
    if (keepsNothing(keepOf(removeOnComplete))) await this.raise('removeOnComplete')
  }

  raise(flag: Flag): Promise<void> {
    const raised =
      this.#raised.get(flag) ??
      this.#notes.set('flag', flag, true).catch((error: unknown) => {
        this.#raised.delete(flag)
        throw error
      })
    this.#raised.set(flag, raised)
    return raised
  }

  /**
   * Stores this process's flags again after the notes topic was created again or restored, because a job that is being
   * added may rely on them.
   */
  raiseAgain(): void {
    const flags = [...this.#raised.keys()]
    this.#raised.clear()
    // The writes are not awaited, because they can wait for the queue's verification, which calls this method. A failed
    // write is repeated when its flag is next needed.
    void Promise.allSettled(flags.map((flag) => this.raise(flag)))
  }
}
