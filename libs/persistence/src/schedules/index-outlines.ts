import { SerialQueue } from '@sluice/foundation'
import type { Database } from '../connection/database.js'
import { isDuplicateRow } from '../connection/row-failure.js'
import { reportIncomplete } from '../proofs/row-proofs.js'
import { checkCurrent } from './index-entries.js'
import { IndexOutline } from './index-outline.js'
import { IndexMismatch, type ScheduleIndexState } from './index-state.js'

interface Slot {
  outline?: IndexOutline | undefined
  readonly queue: SerialQueue
}

/** The outlines of a broker's schedule indexes, each read on first use. */
export class IndexOutlines {
  readonly #db: Database
  readonly #slots = new Map<number, Slot>()

  constructor(db: Database) {
    this.#db = db
  }

  /** Calls for one index run one at a time. @throws StaleIndexError, damage */
  use<T>(state: ScheduleIndexState, run: (outline: IndexOutline) => Promise<T>): Promise<T> {
    const slot: Slot = this.#slots.get(state.id) ?? { queue: new SerialQueue() }
    this.#slots.set(state.id, slot)
    return slot.queue.run(async () => {
      try {
        if (slot.outline?.state.indexedTo !== state.indexedTo)
          slot.outline = await IndexOutline.read(this.#db, state)
        await slot.outline.splitOversized()
        return await run(slot.outline)
      } catch (error) {
        if (!isMismatch(error)) throw error
        slot.outline = undefined
        // An index that was replaced meanwhile, or rolled back by a crash, is not damaged.
        await checkCurrent(this.#db, state)
        return reportIncomplete(this.#db, 'scheduled_messages', [state.id])
      }
    })
  }

  ids(): readonly number[] {
    return [...this.#slots.keys()]
  }

  forget(ids: readonly number[]): void {
    for (const id of ids) this.#slots.delete(id)
  }
}

function isMismatch(error: unknown): boolean {
  // A duplicate is a deleted row that has reappeared.
  return error instanceof IndexMismatch || isDuplicateRow(error)
}
