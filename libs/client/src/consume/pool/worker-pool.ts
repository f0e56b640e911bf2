import type { Concurrency } from '../concurrency.js'
import type { Consumer } from '../consumer.js'
import type { Batch } from '../held/held-deliveries.js'
import { Isolation } from '../held/isolation.js'
import { SharedRateLimit } from './shared-rate-limit.js'

/** The topics of one worker, each with its share of the handlers when all have a backlog, such as `{ urgent: 8, mail: 1 }`. */
export type WeightedTopics = Readonly<Record<string, number>>

/** A batch that is marked as running, and is ready for its handler. */
export interface StartedBatch {
  readonly consumer: Consumer
  readonly batch: Batch
}

interface Polled {
  readonly started?: StartedBatch
  readonly waitMs?: number | undefined
}

interface Member {
  readonly consumer: Consumer
  readonly weight: number
  /** The member's virtual time in stride scheduling. The member with the lowest one goes first. */
  time: number
  /** The monotonic time since which free handlers have been set aside for the member's next messages. */
  awaitedSince?: number | undefined
  /** The monotonic time since which another topic's message has waited for the member's requests to end. */
  vacatingSince?: number | undefined
}

/**
 * How long free handlers wait for a topic whose turn it is and whose next messages are being fetched. Without the wait,
 * network latency would decide the shares. The limit keeps an unavailable topic from blocking the others.
 */
const REFILL_MS_MAX = 1000
/** How long a message waits for another topic to vacate the worker. That topic may be unavailable. */
const VACATE_MS_MAX = 5000

/** Shares one pool of handlers, and any rate limit, among a worker's topics, by weight or by strict priority. */
export class WorkerPool {
  readonly #members: Member[] = []
  readonly #concurrency: Concurrency
  readonly #isStrict: boolean
  #limit: SharedRateLimit | undefined
  /** Whether no batch could start despite a permit, and no consumer has changed since. */
  #isDry = false
  #wake: (() => void) | undefined

  constructor(concurrency: Concurrency, isStrict: boolean) {
    this.#concurrency = concurrency
    this.#isStrict = isStrict
  }

  /** Every consumer of the pool must call this when its state changes. */
  readonly onChange = (): void => {
    this.#isDry = false
    this.#wake?.()
  }
  readonly isolation = new Isolation(this.onChange, { isPooled: true })

  add(consumer: Consumer, weight: number): void {
    this.#members.push({ consumer, weight, time: 0 })
  }

  /** Call it after every consumer has been added. */
  limitRate(perSecond: number, batchSize: number): void {
    const consumers = this.#members.map(({ consumer }) => consumer)
    this.#limit = new SharedRateLimit({ consumers, perSecond, batchSize, onChange: () => this.#wake?.() })
  }

  /** Returns the next batch as soon as a handler is free, or undefined once any consumer has ended. */
  async take(): Promise<StartedBatch | undefined> {
    for (;;) {
      for (const { consumer } of this.#members) if (consumer.mustYield) await consumer.yield()
      if (this.#members.some(({ consumer }) => consumer.hasEnded)) break
      const runningCount = this.#members.reduce((sum, { consumer }) => sum + consumer.runningCount, 0)
      const freeCount = Math.max(this.#concurrency.limit - runningCount, 0)
      const { started, waitMs } =
        this.#limit === undefined ? this.#poll(freeCount) : this.#pollWithin(this.#limit, freeCount)
      if (started !== undefined) return started
      let timer: NodeJS.Timeout | undefined
      await new Promise<void>((resolve) => {
        this.#wake = resolve
        if (waitMs !== undefined) timer = setTimeout(resolve, waitMs)
      })
      clearTimeout(timer)
    }
    await this.#limit?.close()
    return undefined
  }

  /**
   * Counts a handler as free only while it has a permit. The topic is therefore chosen after the wait for the permit, and
   * messages stay in the cluster meanwhile.
   */
  #pollWithin(limit: SharedRateLimit, freeCount: number): Polled {
    // The concurrency may have been lowered since the permits were requested.
    const permittedCount = Math.min(limit.batchCount, freeCount)
    if (permittedCount > 0) {
      const polled = this.#poll(permittedCount)
      if (polled.started !== undefined) limit.startBatch(polled.started.batch.length)
      if (polled.started !== undefined || polled.waitMs !== undefined) return polled
      this.#isDry = true
    }
    const hasWork = !this.#isDry && this.#members.some(({ consumer }) => consumer.hasBacklog)
    limit.request(hasWork ? freeCount : 0)
    for (const { consumer } of this.#members)
      if (freeCount === 0 || limit.isThrottled) consumer.refill(0, false)
      else if (!hasWork) consumer.offerSpare(freeCount)
    return {}
  }

  /**
   * Starts a batch of the topic whose turn it is. Until one can start, divides the free handlers among the topics, so that
   * together they fetch no more than the pool can start.
   */
  #poll(freeCount: number): Polled {
    const members = this.#members.sort(
      (a, b) => (this.#isStrict ? 0 : a.time - b.time) || b.weight - a.weight,
    )
    const totalWeight = members.reduce(
      (sum, { consumer, weight }) => sum + (consumer.hasBacklog ? weight : 0),
      0,
    )
    for (const member of members) if (member.consumer.isQuiet) member.vacatingSince = undefined
    let spareCount = freeCount
    let waitMs: number | undefined
    for (const member of members) {
      const { consumer, weight } = member
      const fraction = this.#isStrict || !consumer.hasBacklog ? 1 : weight / totalWeight
      const share = Math.min(Math.ceil(freeCount * Math.min(fraction, 1)), spareCount)
      const mayStart = freeCount > 0 && waitMs === undefined
      const vacateMs = mayStart ? this.#vacateFor(consumer) : 0
      if (vacateMs > 0) return { waitMs: vacateMs }
      const batch = mayStart ? consumer.start() : undefined
      consumer.refill(batch === undefined ? share : share - 1, mayStart && batch === undefined)
      if (batch !== undefined) {
        this.#beginTurn(member)
        return { started: { consumer, batch } }
      }
      const leftMs = refillMsOf(member, share)
      if (mayStart && leftMs > 0) waitMs = leftMs
      if (waitMs !== undefined && consumer.hasBacklog) spareCount -= share
    }
    if (freeCount > 0 && waitMs === undefined)
      for (const { consumer } of members) consumer.offerSpare(freeCount)
    return { waitMs }
  }

  #beginTurn(member: Member): void {
    for (const other of this.#members) {
      // A topic that had no messages must not save up turns.
      other.time = Math.max(other.time, member.time)
      other.consumer.beginTurn()
    }
    member.time += 1 / member.weight
    member.awaitedSince = undefined
  }

  /** Makes the other topics vacate the worker for a consumer's message. Returns how much longer it waits, in milliseconds. */
  #vacateFor(next: Consumer): number {
    if (!next.hasPrefetched) return 0
    let waitMs = 0
    for (const member of this.#members) {
      if (member.consumer === next || member.consumer.vacate()) continue
      member.vacatingSince ??= performance.now()
      waitMs = Math.max(waitMs, member.vacatingSince + VACATE_MS_MAX - performance.now())
    }
    // Without a handler set aside for it, the waiting message would be released as a surplus.
    if (waitMs > 0) next.refill(1, false)
    return waitMs
  }
}

/** Returns how much longer a member's share of the free handlers waits for its next messages, in milliseconds. */
function refillMsOf(member: Member, share: number): number {
  if (!member.consumer.isRefilling) member.awaitedSince = undefined
  else if (share > 0) member.awaitedSince ??= performance.now()
  return member.awaitedSince === undefined ? 0 : member.awaitedSince + REFILL_MS_MAX - performance.now()
}
