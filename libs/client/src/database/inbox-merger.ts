import { endsWithin } from '../consume/ends-within.js'

/** The rows of applied messages are merged after this many milliseconds. */
const MERGE_MS = 1000
/** The interval between merges that start at offset 0, and so include the rows that a crashed worker has left. */
const FULL_MERGE_MS = 60_000
/** How long a stopping worker waits for its last merge. */
const CLOSE_MS = 2000

interface MergerParts {
  /** Resolves with false if the merge has to be repeated. */
  readonly merge: (stream: bigint, fromOffset: number) => Promise<boolean>
  /** Called for the first of consecutive failures. */
  readonly onError: (error: unknown) => void
}

/** Schedules the merges of the inbox rows that one worker adds, and retries those that fail. */
export class InboxMerger {
  readonly #parts: MergerParts
  /** The lowest offset that this worker has applied since the last merge, by stream. */
  #unmerged = new Map<bigint, number>()
  /** The monotonic time of the last merge that started at offset 0, by stream. */
  readonly #fullMergeAt = new Map<bigint, number>()
  #timer: NodeJS.Timeout | undefined
  #merging: Promise<void> = Promise.resolve()
  #isFailing = false
  #isClosed = false

  constructor(parts: MergerParts) {
    this.#parts = parts
  }

  add(stream: bigint, offset: number): void {
    this.#unmerged.set(stream, Math.min(offset, this.#unmerged.get(stream) ?? offset))
    if (!this.#isClosed) this.#timer ??= setTimeout(() => void this.#mergeNext(), MERGE_MS).unref()
  }

  /** @param other work that shares the time limit */
  async close(other?: Promise<void>): Promise<void> {
    this.#isClosed = true
    await endsWithin(
      this.#mergeNext().then(() => other),
      CLOSE_MS,
    )
  }

  #mergeNext(): Promise<void> {
    clearTimeout(this.#timer)
    return (this.#merging = this.#merging.then(() => this.#mergeAll()))
  }

  async #mergeAll(): Promise<void> {
    const streams = this.#unmerged
    const errors: unknown[] = []
    this.#unmerged = new Map()
    this.#timer = undefined
    for (const [stream, offset] of streams) {
      const now = performance.now()
      const isFull = now - (this.#fullMergeAt.get(stream) ?? -Infinity) >= FULL_MERGE_MS
      const isMerged = await this.#parts.merge(stream, isFull ? 0 : offset).catch((error: unknown) => {
        errors.push(error)
        return false
      })
      if (!isMerged) this.add(stream, offset)
      else if (isFull) this.#fullMergeAt.set(stream, now)
    }
    if (errors.length > 0 && !this.#isFailing) this.#parts.onError(errors[0])
    this.#isFailing = errors.length > 0
  }
}
