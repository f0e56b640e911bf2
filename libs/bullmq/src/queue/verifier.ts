import { setTimeout as delay } from 'node:timers/promises'
import { isMissing } from '../errors.js'
import { nextRunOf } from '../next-run.js'
import { Wakeup } from '../wakeup.js'

const INTERVAL_MS = { used: 5000, idle: 300_000 }
/** How long a call waits for a routine verification. Jobs must keep flowing while the metadata has no leader. */
const ROUTINE_WAIT_MS = 1000
const BACKOFF_MS = { first: 100, max: 2000 }

/**
 * Decides when a queue's topics and group are verified: before its first use, when a request finds a part missing,
 * every five seconds while it is in use, and before the first call after an idle period. An idle queue is verified
 * every five minutes if it is watched. It backs off after a failure.
 */
export class Verifier {
  /** Resolves after a verification that began after the call. */
  readonly verify = nextRunOf(() => this.#run())
  readonly #check: () => Promise<void>
  readonly #isWatched: () => boolean
  /** What `ready()` waits for. It is undefined if the queue is not known to exist. */
  #verified: Promise<void> | undefined
  #timer: NodeJS.Timeout | undefined
  #recoveringCount = 0
  #isUsed = false
  #isIdle = false
  #isClosed = false
  #backoffMs = 0
  #retryAt = 0

  /** @param isWatched tells whether a worker or an event reader depends on the queue, even if it makes no calls */
  constructor(check: () => Promise<void>, isWatched: () => boolean) {
    this.#check = check
    this.#isWatched = isWatched
  }

  /** Whether the queue is known to exist, and no request has found a part missing since. */
  get isVerified(): boolean {
    return this.#verified !== undefined && this.#recoveringCount === 0
  }

  ready(): Promise<void> {
    this.noteUse()
    return this.#verified ?? this.recover()
  }

  /** Counts the queue as in use. After an idle period, it starts the verification for which `ready()` then waits. */
  noteUse(): void {
    this.#isUsed = true
    if (!this.#isIdle || this.#isClosed || this.#verified === undefined) return
    this.#schedule()
    this.#verified = this.#verified.then(() => this.recheck())
    this.#verified.catch(() => undefined)
  }

  /** Verifies a queue that is believed to exist. It waits only briefly, and leaves a failure to the next verification. */
  async recheck(): Promise<void> {
    await new Wakeup().wait(ROUTINE_WAIT_MS, this.verify())
  }

  /** Verifies a queue that may lack a part. Other calls wait for that, and fail with it. */
  recover(): Promise<void> {
    this.#recoveringCount++
    const verified = this.verify().finally(() => this.#recoveringCount--)
    this.#verified = verified
    verified.catch(() => (this.#verified = undefined))
    return verified
  }

  /** Runs a task, and runs it once more if it has had no effect because a part of the queue was missing. */
  async recovering<Result>(task: () => Promise<Result>): Promise<Result> {
    try {
      return await task()
    } catch (error) {
      if (!isMissing(error) || error.outcome === 'unknown') throw error
      await this.recover()
      return task()
    }
  }

  close(): void {
    this.#isClosed = true
    clearTimeout(this.#timer)
  }

  async #run(): Promise<void> {
    if (this.#retryAt > performance.now()) await delay(this.#retryAt - performance.now())
    try {
      await this.#check()
      this.#backoffMs = 0
    } catch (error) {
      this.#backoffMs = Math.min(Math.max(2 * this.#backoffMs, BACKOFF_MS.first), BACKOFF_MS.max)
      this.#retryAt = performance.now() + this.#backoffMs
      throw error
    } finally {
      this.#schedule()
    }
  }

  #schedule(): void {
    clearTimeout(this.#timer)
    this.#isIdle = false
    if (this.#isClosed) return
    this.#timer = setTimeout(() => {
      const hasFailed = this.#backoffMs > 0
      if (this.#isUsed || (hasFailed && this.#isWatched())) void this.recheck()
      else this.#becomeIdle()
      this.#isUsed = false
    }, INTERVAL_MS.used).unref()
  }

  #becomeIdle(): void {
    this.#isIdle = true
    if (this.#isWatched()) this.#timer = setTimeout(() => void this.recheck(), INTERVAL_MS.idle).unref()
  }
}
