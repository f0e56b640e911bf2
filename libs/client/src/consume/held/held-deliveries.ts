import type { Delivery } from './delivery.js'
import type { PrefetchChecks } from './prefetch-checks.js'

/** The deliveries of one handler call or loop iteration. */
export type Batch = readonly Delivery[]

export interface HeldDeliveriesParts {
  readonly batchSize: number
  readonly isPartitionOrdered: boolean
  readonly startsByPriority: boolean
  /** Returns whether a last attempt that must run alone can start. */
  readonly canIsolate: () => boolean
  /** Called with prefetched deliveries whose leases or jobs may have expired. It must remove them. */
  readonly onExpired: (deliveries: readonly Delivery[]) => void
  /** Undefined if the consumer's jobs cannot be cancelled. */
  readonly checks: PrefetchChecks | undefined
}

/** The number of prefetched messages that one check for cancellations covers, unless a batch is larger. */
const CHECKED_COUNT = 1000

/**
 * The queue of a consumer's prefetched deliveries, and its running batches. `start` forms a batch from the front of the
 * queue, which is in order of arrival, or of priority in order `any`. It skips the partitions that have a running batch
 * in partition order, and has expired deliveries released. A batch ends before a delivery that needs a cancellation
 * check, and an isolated attempt gets a batch of its own.
 */
export class HeldDeliveries {
  readonly #parts: HeldDeliveriesParts
  #prefetched: Delivery[] = []
  readonly #running = new Map<Batch, number>()
  /** With `order: 'partition'`: the running batch of each partition. */
  readonly #busyPartitions = new Map<string, Batch>()
  #startedAt = 0

  constructor(parts: HeldDeliveriesParts) {
    this.#parts = parts
  }

  get prefetchedCount(): number {
    return this.#prefetched.length
  }

  /** The running batches, each with the monotonic time at which it started. */
  get running(): ReadonlyMap<Batch, number> {
    return this.#running
  }

  runningIn(partition: string): Batch {
    return this.#busyPartitions.get(partition) ?? []
  }

  add(deliveries: readonly Delivery[]): void {
    const queue = this.#prefetched
    // Even the deliveries of one response may be out of priority order, because it is sorted only within each partition.
    let overtakes = false
    for (const delivery of deliveries) {
      overtakes ||= queue.length > 0 && byPriority(delivery, queue[queue.length - 1]!) < 0
      queue.push(delivery)
    }
    if (overtakes && this.#parts.startsByPriority) queue.sort(byPriority)
  }

  remove(isRemoved: (delivery: Delivery, index: number) => boolean): Delivery[] {
    const removed = this.#prefetched.filter(isRemoved)
    this.#prefetched = this.#prefetched.filter((delivery, index) => !isRemoved(delivery, index))
    return removed
  }

  /** Forms a batch from the prefetched deliveries that may be handled now, if there are any, and marks it as running. */
  start(now: number): Batch | undefined {
    const { batchSize, isPartitionOrdered, canIsolate, onExpired, checks } = this.#parts
    const batch: Delivery[] = []
    for (let at = 0; at < this.#prefetched.length && batch.length < batchSize;) {
      const delivery = this.#prefetched[at]!
      if (delivery.expiresAt <= now || delivery.isOverdue(now)) {
        onExpired(this.#prefetched.filter((one) => one.expiresAt <= now || one.isOverdue(now)))
        at = 0
      } else if (this.#busyPartitions.has(delivery.message.partition)) at++
      else if (delivery.isIsolated && (batch.length > 0 || !canIsolate())) break
      else if (checks?.isDue(delivery, this.#startedAt, now) === true) {
        if (!checks.isChecking)
          void checks.check(this.#prefetched.slice(at, at + Math.max(batchSize, CHECKED_COUNT)))
        break
      } else {
        if (at === 0) this.#prefetched.shift()
        else this.#prefetched.splice(at, 1)
        delivery.moveTo('running')
        batch.push(delivery)
        if (delivery.isIsolated) break
      }
    }
    if (batch.length === 0) return undefined
    this.#startedAt = now
    this.#running.set(batch, now)
    if (isPartitionOrdered)
      for (const { message } of batch) this.#busyPartitions.set(message.partition, batch)
    return batch
  }

  /** Removes a running batch. Returns the time at which it started, or undefined if it was not running. */
  finish(batch: Batch): number | undefined {
    const startedAt = this.#running.get(batch)
    if (this.#running.delete(batch) && this.#parts.isPartitionOrdered)
      for (const { message } of batch) this.#busyPartitions.delete(message.partition)
    return startedAt
  }
}

function byPriority(a: Delivery, b: Delivery): number {
  return b.message.priority - a.message.priority
}
