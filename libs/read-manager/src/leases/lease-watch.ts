import { setMaxListeners } from 'node:events'
import { delay } from '@sluice/foundation'

/** Asks a partition's leader whether the consumer can be given a message; it answers once it can, or after `waitMs`. */
export type AwaitLease = (
  groupId: number,
  consumerId: number,
  options: { readonly waitMs: number; readonly isOrdered: boolean; readonly signal: AbortSignal },
) => Promise<boolean>

/** One question to a broker waits at most this long; then it is asked again if somebody still waits. */
const QUESTION_MS = 5000
const RETRY_MS = 200

/**
 * Wakes calls that wait for messages of a consumer that acknowledges each one: new ones, and those that come back. One
 * question for each consumer and partition is open at a time, however many calls wait.
 */
export class LeaseWatch {
  readonly #awaitLease: AwaitLease
  /** The calls that wait, by consumer and partition. */
  readonly #waiting = new Map<string, Set<() => void>>()
  readonly #closing = new AbortController()
  readonly #running = new Set<Promise<void>>()

  constructor(awaitLease: AwaitLease) {
    this.#awaitLease = awaitLease
    // Every open question listens to it.
    setMaxListeners(0, this.#closing.signal)
  }

  /**
   * Calls `wake` once there is a message for the consumer; the result ends the waiting.
   * @param consumer `isOrdered`: its partitions have one reader at a time
   */
  wait(
    groupId: number,
    consumer: { readonly consumerId: number; readonly isOrdered: boolean },
    wake: () => void,
  ): () => void {
    const { consumerId, isOrdered } = consumer
    const key = `${groupId}/${consumerId}`
    const waiting = this.#waiting.get(key)
    if (waiting !== undefined) {
      waiting.add(wake)
      return () => waiting.delete(wake)
    }
    const started = new Set([wake])
    this.#waiting.set(key, started)
    const running = this.#follow(groupId, { consumerId, isOrdered }, started).finally(() =>
      this.#running.delete(running),
    )
    this.#running.add(running)
    return () => started.delete(wake)
  }

  async close(): Promise<void> {
    this.#closing.abort(new Error('the read manager stops'))
    await Promise.all(this.#running)
  }

  async #follow(
    groupId: number,
    { consumerId, isOrdered }: { readonly consumerId: number; readonly isOrdered: boolean },
    waiting: Set<() => void>,
  ): Promise<void> {
    const { signal } = this.#closing
    let isFree = false
    while (!isFree && waiting.size > 0 && !signal.aborted)
      try {
        isFree = await this.#awaitLease(groupId, consumerId, { waitMs: QUESTION_MS, isOrdered, signal })
      } catch {
        // The round that follows the wait tells the caller what is wrong with this partition.
        await delay(RETRY_MS, signal).catch(() => undefined)
      }
    // Whoever waits from now on asks a question of its own.
    this.#waiting.delete(`${groupId}/${consumerId}`)
    for (const wake of waiting) wake()
  }
}
