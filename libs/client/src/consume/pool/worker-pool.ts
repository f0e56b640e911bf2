import { areInvariantsChecked, invariant } from '../../invariant.js'
import type { Concurrency } from '../concurrency.js'
import type { Consumer } from '../consumer.js'
import type { Batch } from '../held/held-deliveries.js'
import { Isolation } from '../held/isolation.js'
import { PooledTopic } from './pooled-topic.js'
import { Reservation } from './reservation.js'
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

/**
 * Shares one pool of handlers, and any rate limit, among a worker's topics, by weight or by strict priority.
 *
 * Weights use stride scheduling: each started batch advances its topic's virtual time by `1 / weight`, and the topic
 * with the lowest time is next. While that topic's messages are being fetched, the pool holds free handlers for it for
 * up to a second, because network latency would otherwise decide the shares.
 *
 * When one consumer of the pool ends, the worker closes all the others.
 */
export class WorkerPool {
  readonly #topics: PooledTopic[] = []
  readonly #concurrency: Concurrency
  readonly #isStrict: boolean
  readonly #reservation = new Reservation<PooledTopic>(() =>
    Math.min(this.#freeCount, this.#limit?.batchCount ?? Infinity),
  )
  #limit: SharedRateLimit | undefined
  /**
   * Whether no batch could start despite a permit of `sharedRateLimit`, and no consumer has changed since. The pool
   * requests no more permits meanwhile.
   */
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
    this.#topics.push(new PooledTopic(consumer, weight, this.#concurrency, this.#reservation))
  }

  /** Applies `sharedRateLimit` to the pool. Call it after every consumer has been added. */
  limitRate(perSecond: number, batchSize: number): void {
    const consumers = this.#topics.map(({ consumer }) => consumer)
    this.#limit = new SharedRateLimit({ consumers, perSecond, batchSize, onChange: () => this.#wake?.() })
  }

  /** Returns the next batch as soon as a handler is free, or undefined once any consumer has ended. */
  async take(): Promise<StartedBatch | undefined> {
    for (;;) {
      for (const { consumer } of this.#topics) if (consumer.mustYield) await consumer.yield()
      if (this.#topics.some(({ consumer }) => consumer.hasEnded)) break
      const freeCount = this.#freeCount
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
   * Polls under a shared rate limit, where a handler counts as free only while it has a permit. The topic is therefore
   * chosen after the wait for the permit, and messages stay in the cluster meanwhile.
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
    const hasWork = !this.#isDry && this.#topics.some(({ hasBacklog }) => hasBacklog)
    limit.request(hasWork ? freeCount : 0)
    for (const topic of this.#topics)
      if (freeCount === 0 || limit.isThrottled) topic.offer(0, false)
      else if (!hasWork) topic.offerSpare(freeCount)
    return {}
  }

  #poll(freeCount: number): Polled {
    const { holder } = this.#reservation
    return holder !== undefined && freeCount > 0 ? this.#pollReserved(holder) : this.#pollInOrder(freeCount)
  }

  #pollReserved(topic: PooledTopic): Polled {
    const batch = topic.intake.start()
    if (batch === undefined) return { waitMs: this.#reservation.leftMs }
    this.#recordStart(topic, this.#reservation.time)
    return { started: { consumer: topic.consumer, batch } }
  }

  /**
   * Starts a batch of the topic that is next in order. Until one can start, divides the free handlers among the topics, so that
   * together they fetch no more than the pool can start.
   */
  #pollInOrder(freeCount: number): Polled {
    const topics = this.#topics.sort((a, b) => (this.#isStrict ? 0 : a.time - b.time) || b.weight - a.weight)
    const totalWeight = topics.reduce((sum, { hasBacklog, weight }) => sum + (hasBacklog ? weight : 0), 0)
    for (const topic of topics) topic.checkVacated()
    let spareCount = freeCount
    let waitMs: number | undefined
    for (const topic of topics) {
      const fraction = this.#isStrict || !topic.hasBacklog ? 1 : topic.weight / totalWeight
      const mayStart = freeCount > 0 && waitMs === undefined
      const share = topic.shareOf(
        Math.min(Math.ceil(freeCount * Math.min(fraction, 1)), spareCount),
        mayStart,
      )
      const vacateMs = mayStart ? this.#vacateFor(topic) : 0
      if (vacateMs > 0) return { waitMs: vacateMs }
      const batch = mayStart ? topic.intake.start() : undefined
      topic.offer(batch === undefined ? share : share - 1, mayStart && batch === undefined)
      if (batch !== undefined) {
        this.#recordStart(topic, topic.time)
        return { started: { consumer: topic.consumer, batch } }
      }
      const leftMs = topic.awaitRefill(share)
      if (mayStart && leftMs > 0) waitMs = leftMs
      if (waitMs !== undefined && topic.hasBacklog) spareCount -= share
    }
    if (freeCount > 0 && waitMs === undefined) for (const topic of topics) topic.offerSpare(freeCount)
    return { waitMs }
  }

  /**
   * Advances the virtual times after a topic has started a batch.
   * @param time the virtual time at which the topic was chosen
   */
  #recordStart(topic: PooledTopic, time: number): void {
    if (areInvariantsChecked())
      // Each topic's consumer allows the whole concurrency, so only the pool limits their total.
      invariant(
        this.#runningCount <= this.#concurrency.limit,
        "no handler starts beyond a pool's concurrency",
      )
    for (const other of this.#topics) {
      // Every topic's virtual time is raised to at least that of the chosen topic. Otherwise a topic that had no
      // messages would save up its share of the handlers.
      other.time = Math.max(other.time, time)
      other.batchStarted(topic)
    }
    topic.time += 1 / topic.weight
  }

  /**
   * Makes the other exclusive topics end their fetches and release their messages, so that a message of `next` can
   * start. Returns how much longer that message must wait, in milliseconds.
   */
  #vacateFor(next: PooledTopic): number {
    if (!next.intake.hasPrefetched) return 0
    let waitMs = 0
    for (const topic of this.#topics) if (topic !== next) waitMs = Math.max(waitMs, topic.vacate())
    // Without a handler set aside for it, the waiting message would be released as a surplus.
    if (waitMs > 0) next.offer(1, false)
    return waitMs
  }

  get #freeCount(): number {
    return Math.max(this.#concurrency.limit - this.#runningCount, 0)
  }

  get #runningCount(): number {
    return this.#topics.reduce((sum, { intake }) => sum + intake.runningCount, 0)
  }
}
