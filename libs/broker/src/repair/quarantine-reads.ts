import { type Clock, Task, type WorkKind } from '@sluice/foundation'
import type { BatchRange, Stores } from '@sluice/persistence'

/** The pause between two reads is this share of the time since the salvage, within the limits. */
const BACKOFF = { share: 0.25, msMin: 1000, msMax: 300_000 } as const
/** For this long, offsets with an I/O error do not count as lost, and no table with unread rows is dropped. */
const DOUBT_MS = 60_000
const QUARANTINE_READ: WorkKind = { name: 'quarantine read', percent: 20 }

interface Parts {
  readonly stores: Pick<Stores, 'damage'>
  readonly groupIds: () => Iterable<number>
  readonly clock: Clock
}

/** Reads the quarantined tables again, with backoff, for as long as there are any. */
export class QuarantineReads {
  readonly #parts: Parts
  readonly #onRead: (recovered: readonly BatchRange[]) => void
  #sinceMs: number
  /** Initially due, because an earlier process may have left tables. */
  #dueMs = 0
  #doubtful: readonly BatchRange[] = []

  /** @param onRead called after quarantined tables were read, with the gaps that have received batches */
  constructor(parts: Parts, onRead: (recovered: readonly BatchRange[]) => void) {
    this.#parts = parts
    this.#onRead = onRead
    this.#sinceMs = parts.clock.monotonic()
  }

  get isDue(): boolean {
    return this.#dueMs !== Infinity && this.#dueMs <= this.#parts.clock.monotonic()
  }

  /** Call it after a table was salvaged. */
  resetBackoff(): void {
    this.#sinceMs = this.#parts.clock.monotonic()
    this.#dueMs = 0
  }

  /** Makes the next read due now, if any table is quarantined. */
  expedite(): void {
    if (this.#dueMs !== Infinity) this.#dueMs = 0
  }

  /** Returns true if the last read of these offsets ended with an I/O error that may still pass. */
  isInDoubt({ groupId, from, to }: BatchRange): boolean {
    return this.#doubtful.some((range) => range.groupId === groupId && range.from < to && from < range.to)
  }

  /** Returns true if it has recovered any batches. */
  async readIfDue(): Promise<boolean> {
    if (!this.isDue) return false
    const { stores, clock } = this.#parts
    const task = new Task(QUARANTINE_READ, { clock })
    const ageMs = clock.monotonic() - this.#sinceMs
    const pauseMs = Math.min(Math.max(ageMs * BACKOFF.share, BACKOFF.msMin), BACKOFF.msMax)
    const isSettled = ageMs >= DOUBT_MS
    const { recovered, failing, hasTables } = await stores.damage
      .reread(this.#parts, { dropsInvalid: isSettled })
      .finally(() => {
        this.#dueMs = clock.monotonic() + pauseMs + task.pauseMs
      })
    this.#doubtful = isSettled ? [] : failing
    if (hasTables) this.#onRead(recovered)
    else this.#dueMs = Infinity
    return recovered.length > 0
  }
}
