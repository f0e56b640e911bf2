import type { Capacity, FetchPolicy } from '../fetch/fetch-policy.js'
import { type Failure, failureOf } from '../handler/failure.js'
import type { Delivery, DeliveryOwner } from '../held/delivery.js'
import type { Batch, HeldDeliveries } from '../held/held-deliveries.js'
import { finalLeaseExpired, leaseExpired, type Leases } from '../held/leases.js'
import type { Lifecycle } from '../lifecycle.js'
import type { NackOptions } from '../message.js'
import type { JobReports } from './job-reports.js'
import { PendingNacks } from './pending-nacks.js'
import { Settlements, type SettlementsParts } from './settlements.js'
import { Surplus, type SurplusParts } from './surplus.js'

interface SettlerParts
  extends Omit<SettlementsParts, 'onIdle' | 'onRoom'>, Pick<SurplusParts, 'neededCount' | 'onRelease'> {
  readonly kind: 'worker' | 'loop'
  readonly capacity: Pick<Capacity, 'prefetch'>
  readonly policy: Pick<FetchPolicy, 'deliveriesMax'>
  readonly lifecycle: Lifecycle
  readonly held: HeldDeliveries
  readonly leases: Leases | undefined
}

/**
 * Decides whether each delivery of a consumer is acked, nacked or released. `Settlements` sends the requests.
 *
 * Only a running delivery can be settled, so the first call for it decides. An ack becomes a nack if `close()` has
 * interrupted the attempt, or if the handler may have stopped early for a cancellation. In partition order, a message
 * that is not acked also has the later messages of its partition released, so that they are redelivered after it.
 */
export class Settler implements DeliveryOwner {
  readonly topic: string
  readonly group: string | undefined
  readonly jobs: JobReports
  /** Releases the prefetched messages that wait too long. Undefined if the consumer keeps all that it has prefetched. */
  readonly surplus: Surplus | undefined
  readonly #parts: SettlerParts
  readonly #leases: Leases | undefined
  readonly #settlements: Settlements
  readonly #pendingNacks = new PendingNacks((delivery, failure, delayMs) => {
    this.#leases!.delete(delivery)
    this.#sendNack(delivery, failure, delayMs)
  })

  constructor(parts: SettlerParts) {
    const { registration, capacity, lifecycle, leases } = parts
    this.topic = registration.identity.topic_name
    this.group = registration.group
    this.jobs = parts.jobs
    this.#parts = parts
    this.#leases = leases
    const settling = {
      ...parts,
      onIdle: lifecycle.wake,
      onRoom: lifecycle.wake,
    }
    this.#settlements = new Settlements(settling)
    this.surplus =
      registration.isGroup && capacity.prefetch !== 'fixed'
        ? new Surplus({ ...settling, leases: leases! })
        : undefined
  }

  get deliveriesMax(): number {
    return this.#parts.policy.deliveriesMax
  }

  /** Whether any ack, nack or release is queued or in flight. */
  get isSettling(): boolean {
    return !this.#settlements.isIdle || this.surplus?.isReleasing === true
  }

  /** Like `isSettling`, but without a deferred ack and the release of a surplus. */
  get isSending(): boolean {
    return this.#settlements.isSending
  }

  get isBacklogged(): boolean {
    return this.#settlements.isBacklogged
  }

  ack(delivery: Delivery): void {
    const isFatal = delivery.expiryCost === 'failure'
    if (delivery.state === 'lost') {
      delivery.moveTo('nacked')
      this.#parts.onLost(isFatal ? finalLeaseExpired(delivery) : leaseExpired(delivery))
    } else if (delivery.interruption !== undefined && !delivery.isAckDeferred) this.fail(delivery, undefined)
    else if (delivery.followsFailure) this.release(delivery)
    // A cancelled job is nacked rather than released, so that its status still shows the attempt.
    else if (mayHaveStopped(delivery)) this.fail(delivery, undefined)
    else if (this.#settle(delivery, 'acked')) {
      this.#settlements.ack(delivery)
      // If the lease may have expired, and its expiry fails the job, the ack is reported to `onLost`. The cluster's
      // response would not tell, because it confirms the ack even if the job was dead-lettered.
      if (isFatal && delivery.expiresAt <= performance.now()) this.#parts.onLost(finalLeaseExpired(delivery))
    }
  }

  nack(delivery: Delivery, { error, delayMs }: NackOptions): void {
    if (error !== undefined) this.fail(delivery, failureOf(error), delayMs)
    else if (this.#parts.kind === 'loop' || delivery.interruption !== undefined)
      this.fail(delivery, undefined, delayMs)
    else if (this.#settle(delivery, 'nacked')) {
      delivery.isRedelivered = !delivery.isLastWith(delayMs)
      this.#leases!.add(delivery)
      this.#pendingNacks.add(delivery, delayMs)
      this.#markFollowers(delivery)
    }
  }

  fail(delivery: Delivery, failure: Failure | undefined, delayMs?: number): void {
    const { interruption } = delivery
    if (!this.#settle(delivery, 'nacked')) this.#pendingNacks.send(delivery, failure)
    else if (interruption === undefined) this.#sendNack(delivery, failure, delayMs)
    else this.#interrupt(delivery, interruption)
  }

  release(delivery: Delivery, delayMs = 0): void {
    if (!this.#settle(delivery, 'released')) return
    this.#settlements.release(delivery, delayMs)
    this.#holdBackPartition(delivery)
  }

  async extend(delivery: Delivery, leaseMs: number | undefined): Promise<void> {
    await this.#leases?.extend(delivery, leaseMs)
    if (delivery.isWatched || delivery.cancellation !== undefined) delivery.signal.throwIfAborted()
  }

  progress(delivery: Delivery, value: unknown): void {
    this.#leases?.progress(delivery, value)
  }

  /** Sends the nacks that have waited for the end of a batch's user code. */
  sendPendingNacks(batch: Batch): void {
    if (!this.#pendingNacks.isEmpty) for (const delivery of batch) this.#pendingNacks.send(delivery)
  }

  /**
   * Handles deliveries whose leases or deadlines may have expired. A running delivery becomes `lost`, and a prefetched
   * one is released. In partition order, all prefetched messages of their partitions are released too.
   */
  expire(deliveries: readonly Delivery[]): void {
    const expired = new Set(deliveries)
    const partitions = new Set(
      this.#parts.registration.isPartitionOrdered ? deliveries.map(({ message }) => message.partition) : [],
    )
    this.releasePrefetched((delivery) => expired.has(delivery) || partitions.has(delivery.message.partition))
    for (const delivery of deliveries) {
      if (!this.#settle(delivery, 'lost')) continue
      // The job is redelivered unless the expiry fails it. Even a last attempt is repeated, alone, if it ran beside other
      // messages.
      delivery.isRedelivered = delivery.expiryCost !== 'failure'
      this.#holdBackPartition(delivery)
      delivery.abort(leaseExpired(delivery))
    }
  }

  releasePrefetched(isReleased: (delivery: Delivery) => boolean): void {
    this.releaseAll(this.#parts.held.remove(isReleased))
    this.#parts.lifecycle.wake()
  }

  /** Releases deliveries that have not started, and are not in `HeldDeliveries`. */
  releaseAll(deliveries: readonly Delivery[]): void {
    for (const delivery of deliveries) {
      delivery.moveTo('released')
      this.#leases?.delete(delivery)
      if (delivery.ackId !== undefined) this.#settlements.release(delivery)
    }
  }

  /**
   * Moves a running delivery to its final state, and stops extending its lease. Returns whether the cluster has to be
   * notified: false if the delivery was not running or has no lease.
   */
  #settle(delivery: Delivery, state: 'acked' | 'nacked' | 'released' | 'lost'): boolean {
    if (delivery.state !== 'running') return false
    delivery.moveTo(state)
    this.#leases?.delete(delivery)
    return delivery.ackId !== undefined
  }

  /**
   * Ends an attempt that has outlasted the timeout of `close()`. If a crash would cost the job only a stall, its lease
   * is left to expire. Any other job is nacked, which stores the reason, and retries the job if it has attempts left.
   */
  #interrupt(delivery: Delivery, reason: Error): void {
    if (delivery.expiryCost === 'stall' && delivery.cancellation === undefined)
      this.#settlements.stall(delivery)
    else this.#settlements.nack(delivery, { error: reason.message }, 0)
    this.#holdBackPartition(delivery)
  }

  #sendNack(delivery: Delivery, failure: Failure | undefined, delayMs: number | undefined): void {
    this.#settlements.nack(delivery, failure, delayMs)
    this.#holdBackPartition(delivery)
  }

  /**
   * With `order: 'partition'`: when a message will be redelivered, releases the later messages of its partition too, so
   * that they stay in order.
   */
  #holdBackPartition(failed: Delivery): void {
    if (!this.#parts.registration.isPartitionOrdered || failed.followsFailure) return
    this.#markFollowers(failed)
    this.releasePrefetched(({ message }) => message.partition === failed.message.partition)
  }

  #markFollowers({ message: { partition, offset } }: Delivery): void {
    for (const other of this.#parts.held.runningIn(partition))
      if (other.message.partition === partition && other.message.offset > offset) other.followsFailure = true
  }
}

/**
 * Returns whether the handler may have returned early because it saw its job's cancellation. That is never assumed for
 * an inbox's ack, which follows a commit.
 */
function mayHaveStopped(delivery: Delivery): boolean {
  return delivery.cancellation !== undefined && delivery.isWatched && !delivery.isAckDeferred
}
