import type { Message, Worker, WorkOptions } from '@sluice/client'
import { invariant } from '../invariant.js'
import { limitedMsOf } from '../queue/rate-limit.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { DAY_MS } from '../queue/side-topic.js'
import { Wakeup } from '../wakeup.js'
import { Deliveries } from './deliveries.js'
import { Demand } from './demand.js'

/** A message that BullMQ has taken. Its native handler runs until `end()`, which may be called twice. */
export interface Arrival {
  readonly message: Message
  end(): void
}

interface Fetching {
  readonly kind: 'fetching'
  readonly worker: Worker
  readonly stopping: AbortController
  /** The number of this native worker's messages that BullMQ holds. */
  takenCount: number
}

type FeedState =
  | { readonly kind: 'idle' }
  | Fetching
  | { readonly kind: 'failed'; readonly error: Error }
  | { readonly kind: 'closed' }

/** How long a ready message waits for BullMQ to take it. */
const UNCLAIMED_MS = 250

/**
 * Turns a native worker, which pushes messages, into a source from which BullMQ pulls them. Each message occupies a native
 * handler until BullMQ ends its attempt (see `Deliveries`), and the native concurrency follows the `Demand`.
 *
 * | state      | meaning                                     | next                                                     |
 * | ---------- | ------------------------------------------- | -------------------------------------------------------- |
 * | `idle`     | No native worker fetches.                   | `fetching` at `start()`                                  |
 * | `fetching` | One native worker fetches.                  | `idle` at `stop()`, without demand, or if the worker ends |
 * | `failed`   | A native worker or an admission has failed. | `idle` once `start()` has thrown the error               |
 * | `closed`   | The BullMQ worker is closed.                |                                                          |
 *
 * In every state, stopped native workers keep extending the leases of the jobs that BullMQ still holds.
 */
export class Feed {
  /** Wakes its waiters when an admission ends, and when a native worker stops or ends. */
  readonly wakeup = new Wakeup()
  readonly #queue: SharedQueue
  readonly #options: () => WorkOptions
  readonly #deliveries = new Deliveries()
  readonly #demand: Demand
  /** A promise for the end of each native worker, whether it is fetching or stopped. */
  readonly #workers = new Set<Promise<void>>()
  #state: FeedState = { kind: 'idle' }
  #pendingResize: NodeJS.Immediate | undefined

  constructor(queue: SharedQueue, concurrency: number, options: () => WorkOptions) {
    this.#queue = queue
    this.#demand = new Demand(concurrency)
    this.#options = options
  }

  get hasReady(): boolean {
    return this.#deliveries.ready.length > 0
  }

  /** Whether a message has arrived, but is not admitted yet. */
  get hasArriving(): boolean {
    return this.#deliveries.admittingCount > 0
  }

  get takenCount(): number {
    return this.#deliveries.takenCount
  }

  /** Raises the demand by one message while `task` runs. */
  async wanting<Result>(task: () => Promise<Result>): Promise<Result> {
    this.#demand.beginFetch()
    this.#resizeSoon()
    try {
      return await task()
    } finally {
      this.#demand.endFetch()
      this.#resizeSoon()
    }
  }

  /**
   * Starts a native worker, unless one is fetching.
   *
   * @throws the error that has stopped the previous native worker
   */
  start(): void {
    const state = this.#state
    invariant(state.kind !== 'closed', 'a closed feed is not started')
    if (state.kind === 'failed') {
      this.#state = { kind: 'idle' }
      throw state.error
    }
    if (state.kind !== 'idle') return
    // Later jobs must not overtake those that a stopped worker is still releasing.
    if (this.#workers.size > 0 && this.takenCount === 0) return
    const { sluice, topic } = this.#queue
    const stopping = new AbortController()
    const { signal } = stopping
    const options = { ...this.#options(), concurrency: Math.max(this.#concurrency, 1), signal }
    const worker = sluice.work(topic, options, (message) => this.#handle(message, signal))
    this.#state = { kind: 'fetching', worker, stopping, takenCount: 0 }
    const ended = worker
      .catch((error: unknown) => this.#fail(error))
      .finally(() => {
        this.#workers.delete(ended)
        if (this.#fetching?.worker === worker) this.#state = { kind: 'idle' }
        this.wakeup.wakeAll()
      })
    this.#workers.add(ended)
  }

  /** Returns the oldest ready message. Call `start()` first. */
  take(): Arrival | undefined {
    const delivery = this.#deliveries.take()
    if (delivery === undefined) return undefined
    this.#demand.raiseTo(this.takenCount)
    const owner = this.#fetching
    invariant(owner !== undefined, 'a message is taken only while a native worker fetches')
    if (owner !== undefined) owner.takenCount++
    const end = (): void => {
      if (!this.#deliveries.endTaken(delivery)) return
      if (owner !== undefined) owner.takenCount--
      this.#resizeSoon()
    }
    return { message: delivery.message, end }
  }

  /** Raises the demand ahead of a worker that is filling its concurrency. */
  expectMore(): void {
    this.#demand.growBeyond(this.takenCount)
  }

  /** Stops the native worker if BullMQ has left a message unclaimed, as after a pause or with a lower concurrency. */
  releaseUnclaimed(): void {
    const readyAt = this.#deliveries.ready[this.#demand.fetchCount]?.readyAt ?? Infinity
    if (performance.now() - readyAt < UNCLAIMED_MS) return
    this.#demand.lowerTo(this.takenCount)
    this.stop()
  }

  /** Stops fetching until `start()`, and releases the messages that were not taken. */
  stop(): void {
    const fetching = this.#fetching
    if (fetching !== undefined) {
      fetching.stopping.abort()
      this.#state = { kind: 'idle' }
    }
    if (this.#deliveries.endReady()) this.#resizeSoon()
    this.wakeup.wakeAll()
  }

  /** Resolves when every native worker has ended, which waits for the taken messages. */
  async close(): Promise<void> {
    this.stop()
    this.#state = { kind: 'closed' }
    await Promise.all(this.#workers)
  }

  get isFetching(): boolean {
    return this.#fetching !== undefined
  }

  get #fetching(): Fetching | undefined {
    return this.#state.kind === 'fetching' ? this.#state : undefined
  }

  get #concurrency(): number {
    return this.#demand.concurrencyFor({ all: this.takenCount, current: this.#fetching?.takenCount ?? 0 })
  }

  /** The native handler, which returns when the message's delivery is done. */
  async #handle(message: Message, signal: AbortSignal): Promise<void> {
    const delivery = this.#deliveries.add(message)
    const mayStart = await this.#admit(message).catch((error: unknown) => {
      this.#fail(error)
      return false
    })
    this.wakeup.wakeAll()
    if (mayStart && !signal.aborted) {
      const { kind } = this.#state
      invariant(kind !== 'failed' && kind !== 'closed', 'a failed or closed feed offers no message')
      await this.#deliveries.offer(delivery)
    } else this.#deliveries.reject(delivery)
    // A handler that returns acknowledges its message, so an unsettled message is released first.
    message.release()
  }

  /**
   * Returns whether the job is due, and otherwise releases it with a delay. It stops the feed if a due job finds the
   * queue rate-limited or paused. It reads the notes after the delivery, so that the attempt sees all that the previous
   * attempt has stored.
   */
  async #admit(message: Message): Promise<boolean> {
    const { notes, native, verifier } = this.#queue
    verifier.noteUse()
    await notes.refresh()
    const leftMs = (notes.get('dueAt', message.receiptId) ?? 0) - Date.now()
    if (leftMs > 0) {
      message.release({ delayMs: Math.min(leftMs, DAY_MS) })
      return false
    }
    if (limitedMsOf(notes) > 0) this.stop()
    // The note `flag/paused` makes the feed check the group's pause, because that pause alone does not stop the jobs
    // that were already fetched. A stale flag is deleted, because the console can resume the group without deleting it.
    if (notes.get('flag', 'paused') === undefined) return true
    if (await native.isPaused()) this.stop()
    else await notes.delete('flag', 'paused')
    return true
  }

  /**
   * Adjusts the native concurrency in the next turn of the event loop, and only then frees the ended handlers. By then, BullMQ
   * has asked for its next job. A handler that became free earlier could fetch a job that BullMQ does not want.
   */
  #resizeSoon(): void {
    if (this.#pendingResize !== undefined) return
    this.#pendingResize = setImmediate(() => {
      this.#pendingResize = undefined
      const concurrency = this.#concurrency
      if (concurrency === 0) this.stop()
      else this.#fetching?.worker.setConcurrency(concurrency)
      this.#deliveries.freeHandlers()
    })
  }

  #fail(error: unknown): void {
    this.stop()
    if (this.#state.kind !== 'closed') this.#state = { kind: 'failed', error: error as Error }
  }
}
