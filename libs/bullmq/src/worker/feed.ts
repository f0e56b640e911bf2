import type { Message, Worker, WorkOptions } from '@sluice/client'
import { limitedMsOf } from '../queue/rate-limit.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { DAY_MS } from '../queue/side-topic.js'
import { Wakeup } from '../wakeup.js'

/** A message whose native handler runs until `end()`. */
export interface Arrival {
  readonly message: Message
  end(): void
}

/** How long a message waits for BullMQ to take it. */
const UNCLAIMED_MS = 250
const CONCURRENCY_MAX = 10_000

/**
 * Turns a native worker, which pushes messages, into a source from which BullMQ pulls them. BullMQ does not tell a backend
 * when a worker pauses or changes its concurrency, so the native concurrency follows the demand.
 */
export class Feed {
  readonly wakeup = new Wakeup()
  readonly #queue: SharedQueue
  readonly #options: () => WorkOptions
  readonly #ready: (Arrival & { readonly readyAt: number })[] = []
  readonly #workers = new Set<Promise<void>>()
  /** Each ends a native handler. */
  readonly #endings: (() => void)[] = []
  #current: { readonly worker: Worker; readonly stopping: AbortController; takenCount: number } | undefined
  #failure: Error | undefined
  #expectedConcurrency: number
  #takenCount = 0
  #arrivingCount = 0
  #wantedCount = 0
  #willResize = false

  constructor(queue: SharedQueue, concurrency: number, options: () => WorkOptions) {
    this.#queue = queue
    this.#expectedConcurrency = Math.ceil(concurrency)
    this.#options = options
  }

  get hasReady(): boolean {
    return this.#ready.length > 0
  }

  get hasArriving(): boolean {
    return this.#arrivingCount > 0
  }

  get takenCount(): number {
    return this.#takenCount
  }

  /** Fetches one more message while `task` runs. */
  async wanting<Result>(task: () => Promise<Result>): Promise<Result> {
    this.#wantedCount++
    this.#resizeSoon()
    try {
      return await task()
    } finally {
      this.#wantedCount--
      this.#resizeSoon()
    }
  }

  /** @throws the error that has stopped the previous native worker */
  start(): void {
    const failure = this.#failure
    this.#failure = undefined
    if (failure !== undefined) throw failure
    if (this.#current !== undefined) return
    // Later jobs must not overtake those that a stopped worker is still releasing.
    if (this.#workers.size > 0 && this.#takenCount === 0) return
    const { sluice, topic } = this.#queue
    const stopping = new AbortController()
    const { signal } = stopping
    const options = { ...this.#options(), concurrency: Math.max(this.#demand, 1), signal }
    const worker = sluice.work(topic, options, (message) => this.#handle(message, signal))
    this.#current = { worker, stopping, takenCount: 0 }
    const ended = worker
      .catch((error: unknown) => this.#fail(error))
      .finally(() => {
        this.#workers.delete(ended)
        if (this.#current?.worker === worker) this.#current = undefined
        this.wakeup.wakeAll()
      })
    this.#workers.add(ended)
  }

  take(): Arrival | undefined {
    const arrival = this.#ready.shift()
    if (arrival === undefined) return undefined
    this.#expectedConcurrency = Math.max(this.#expectedConcurrency, ++this.#takenCount)
    const owner = this.#current!
    owner.takenCount++
    let hasEnded = false
    const end = (): void => {
      if (hasEnded) return
      hasEnded = true
      this.#takenCount--
      owner.takenCount--
      arrival.end()
    }
    return { message: arrival.message, end }
  }

  releaseUnclaimed(): void {
    if (performance.now() - (this.#ready[this.#wantedCount]?.readyAt ?? Infinity) < UNCLAIMED_MS) return
    this.#expectedConcurrency = this.#takenCount
    this.stop()
  }

  /** Stops fetching until `start()`, and releases the messages that were not taken. */
  stop(): void {
    this.#current?.stopping.abort()
    this.#current = undefined
    for (const arrival of this.#ready.splice(0)) arrival.end()
    this.wakeup.wakeAll()
  }

  async close(): Promise<void> {
    this.stop()
    await Promise.all(this.#workers)
  }

  get #demand(): number {
    const expected = this.#wantedCount > 0 ? this.#expectedConcurrency : 0
    const takenFromStopped = this.#takenCount - (this.#current?.takenCount ?? 0)
    return Math.min(
      Math.max(this.#takenCount + this.#wantedCount, expected) - takenFromStopped,
      CONCURRENCY_MAX,
    )
  }

  async #handle(message: Message, signal: AbortSignal): Promise<void> {
    this.#arrivingCount++
    const mayStart = await this.#admit(message).catch((error: unknown) => {
      this.#fail(error)
      return false
    })
    this.#arrivingCount--
    this.wakeup.wakeAll()
    if (mayStart && !signal.aborted)
      await new Promise<void>((resolve) => {
        const end = (): void => {
          this.#endings.push(resolve)
          this.#resizeSoon()
        }
        this.#ready.push({ message, end, readyAt: performance.now() })
      })
    // Returning would acknowledge a message that is not settled.
    message.release()
  }

  /** Reads the notes after the delivery, so that the attempt sees all that the previous one has stored. */
  async #admit(message: Message): Promise<boolean> {
    const { notes, native } = this.#queue
    await notes.refresh()
    const leftMs = (notes.get('dueAt', message.receiptId) ?? 0) - Date.now()
    if (leftMs > 0) {
      message.release({ delayMs: Math.min(leftMs, DAY_MS) })
      return false
    }
    if (limitedMsOf(notes) > 0) this.stop()
    // The broker's pause does not stop prefetched jobs, and the console can end it.
    if (notes.get('flag', 'paused') === undefined) return true
    if (await native.isPaused()) this.stop()
    else await notes.delete('flag', 'paused')
    return true
  }

  /** BullMQ asks for its next job within the same turn, so the demand is read after that, and before a handler becomes free. */
  #resizeSoon(): void {
    if (this.#willResize) return
    this.#willResize = true
    setImmediate(() => {
      this.#willResize = false
      if (this.#demand === 0) this.stop()
      else this.#current?.worker.setConcurrency(this.#demand)
      for (const end of this.#endings.splice(0)) end()
    })
  }

  #fail(error: unknown): void {
    this.#failure = error as Error
    this.stop()
  }
}
