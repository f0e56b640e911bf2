import { setMaxListeners } from 'node:events'
import { delay, TurnoverList } from '@sluice/foundation'

/** Asks a partition's leader for its end; it answers when the end is past `offset`, or after `waitMs`. */
export type AwaitEnd = (
  groupId: number,
  offset: number,
  options: { readonly waitMs: number; readonly signal: AbortSignal },
) => Promise<number>

interface Waiter {
  readonly offset: number
  readonly wake: () => void
  /** Takes it out of its watch. */
  leave: () => void
}

interface Watch {
  readonly waiters: TurnoverList<Waiter>
  end: number
}

/** One question to a broker waits at most this long; then it is asked again if somebody still waits. */
const QUESTION_MS = 5000
const RETRY_MS = 200

/**
 * Wakes those who wait for a partition to grow. One question per partition is open at a time, however
 * many consumers wait.
 */
export class EndWatch {
  readonly #awaitEnd: AwaitEnd
  readonly #watches = new Map<number, Watch>()
  readonly #closing = new AbortController()
  readonly #running = new Set<Promise<void>>()

  constructor(awaitEnd: AwaitEnd) {
    this.#awaitEnd = awaitEnd
    // Every open question listens to it.
    setMaxListeners(0, this.#closing.signal)
  }

  /** Calls `wake` once there are messages at `offset` or after it; the result ends the waiting. */
  wait(groupId: number, offset: number, wake: () => void): () => void {
    const watch = this.#watches.get(groupId)
    if (watch !== undefined && watch.end > offset) {
      wake()
      return () => undefined
    }
    const waiter: Waiter = { offset, wake, leave: () => undefined }
    if (watch !== undefined) return (waiter.leave = watch.waiters.add(waiter))
    const started: Watch = { waiters: new TurnoverList(), end: offset }
    waiter.leave = started.waiters.add(waiter)
    this.#watches.set(groupId, started)
    const running = this.#follow(groupId, started).finally(() => this.#running.delete(running))
    this.#running.add(running)
    return waiter.leave
  }

  async close(): Promise<void> {
    this.#closing.abort()
    await Promise.all(this.#running)
  }

  async #follow(groupId: number, watch: Watch): Promise<void> {
    const { signal } = this.#closing
    while (watch.waiters.size > 0 && !signal.aborted) {
      // Nobody waits for less than the newest end known, so one question serves all of them.
      const offset = Math.min(...Array.from(watch.waiters, (waiter) => waiter.offset))
      try {
        const end = await this.#awaitEnd(groupId, offset, { waitMs: QUESTION_MS, signal })
        watch.end = Math.max(watch.end, end)
        for (const waiter of watch.waiters) {
          if (waiter.offset >= watch.end) continue
          waiter.leave()
          waiter.wake()
        }
      } catch {
        // The walk that follows the wait tells the caller what is wrong with this partition.
        await delay(RETRY_MS, signal).catch(() => undefined)
      }
    }
    this.#watches.delete(groupId)
  }
}
