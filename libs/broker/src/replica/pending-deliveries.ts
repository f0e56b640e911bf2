import { type ConfirmRequest, PENDING_TIMEOUT_MS } from '@sluice/contracts'
import { systemClock } from '@sluice/foundation'
import type { CursorOperation, LeaderProjection } from '@sluice/partition'
import type { LedReplica } from './led-replica.js'

const SWEEP_MS = 1000
/** Each requeue copies the consumer's deliveries. The next sweep continues. */
const REQUEUES_PER_SWEEP_MAX = 256

type HeldDelivery = ConfirmRequest['deliveries'][number]

interface DeliveringLeader {
  readonly replica: Pick<LedReplica, 'consumers'>
  readonly projection: LeaderProjection
  updateConsumer(operation: CursorOperation): Promise<unknown>
}

/**
 * Requeues the pending deliveries that no process confirms or renews (ADR 91). Their ages exist only in the leader's
 * memory and count sweeps, so neither an election, a stall nor a clock jump uses up the timeout.
 */
export class PendingDeliveries {
  readonly #leader: DeliveringLeader
  #agesMs = new Map<string, number>()
  #timer: NodeJS.Timeout | undefined

  constructor(leader: DeliveringLeader) {
    this.#leader = leader
  }

  /** Sweeps until no delivery is pending. */
  watch(): void {
    this.#timer ??= systemClock.setTimeout(() => this.#sweep(), SWEEP_MS).unref()
  }

  renew(delivery: HeldDelivery): void {
    this.#agesMs.delete(keyOf(delivery))
  }

  close(): void {
    systemClock.clearTimeout(this.#timer)
  }

  #sweep(): void {
    const { replica, projection } = this.#leader
    const agesMs = new Map<string, number>()
    const overdue: HeldDelivery[] = []
    for (const consumerId of replica.consumers.pendingIds())
      for (const { requestId, holder } of projection.pendingDeliveries(consumerId)) {
        const delivery = { consumerId, requestId, attempt: holder! }
        const key = keyOf(delivery)
        const ageMs = this.#agesMs.get(key) ?? 0
        agesMs.set(key, ageMs + SWEEP_MS)
        if (ageMs >= PENDING_TIMEOUT_MS) overdue.push(delivery)
      }
    this.#agesMs = agesMs
    this.#timer = undefined
    if (agesMs.size > 0) this.watch()
    // If a requeue fails, the next sweep or the next leader retries it.
    for (const delivery of overdue.slice(0, REQUEUES_PER_SWEEP_MAX))
      this.#leader
        .updateConsumer({ kind: 'requeue', ...delivery, from: 0, orEarlier: false })
        .catch(() => undefined)
  }
}

function keyOf({ consumerId, requestId, attempt }: HeldDelivery): string {
  return `${consumerId}/${requestId}/${attempt}`
}
