import type { BrokerError } from '@sluice/domain'
import { noteLimitReached, systemClock } from '@sluice/foundation'
import { CLIENT_UNSENT_LIMITS, DroppedRequest, SMALL_RESPONSE_BYTES } from '@sluice/service'
import { type Period, ReservationQueue } from './reservation-queue.js'

export const RESPONSE_LIMITS = {
  /** For the responses that are reserved, being built, or not yet sent to a load balancer. */
  bytesMax: 48 * 1024 * 1024,
  /** A response shrinks to no less than this, or than one batch. */
  shrunkBytes: 256 * 1024,
  /** Reads of messages up to this size shrink, but do not wait for slow clients. */
  smallMessageBytes: 16 * 1024,
  /** How many reads that expect a small response run at once. They need none of `bytesMax`. */
  smallCountMax: 256,
  /** See `ReservationQueue`. */
  periodMs: { large: 1000, small: 100 },
  /** The part of its timeout for which a request may wait. */
  waitShare: 0.75,
} as const

const SIZES_MAX = 50_000

/** The bytes that have left the budget, but not the processes. */
export interface Outlets {
  /** The relayed responses that load balancers have not received. */
  readonly unsentBytes: number
  /** The responses that clients have not received, in the process that has the most. */
  readonly clientUnsentBytes: number
}

export interface Demand {
  /** Names the responses whose messages have similar sizes: a topic, or one operation on it. */
  readonly topic: string
  readonly messagesMax: number
  readonly bytesMax: number
  /**
   * The size of a browse's last response says little about the next, which may have another key. It also leaves a share
   * for the requests that wait for admission, which would time out behind full responses.
   */
  readonly isBrowse?: true
}

/** What the last response of a topic received from the brokers. */
interface Sizes {
  messageBytes: number
  batchBytes: number
}

/** The room for one response, which `ResponseBudget.release` ends. */
export class Reservation {
  /** The size at which the response must end. */
  readonly bytesMax: number
  readonly topic: string
  readonly period: Period
  /** How much of its timeout the request has spent in the queue. */
  waitedMs = 0
  /** The reserved bytes that have not arrived. */
  openBytes: number
  filledBytes = 0
  batchBytes = 0
  isReleased = false
  readonly #built: { bytes: number }

  constructor(topic: string, bytesMax: number, openBytes: number, period: Period, built: { bytes: number }) {
    this.topic = topic
    this.bytesMax = bytesMax
    this.openBytes = openBytes
    this.period = period
    this.#built = built
    period.count++
    period.bytes += openBytes
  }

  /** Counts batches that have arrived for the response, even beyond the reservation. */
  fill(batches: readonly { readonly length: number }[]): void {
    // The other reads of a failed request may still respond.
    if (this.isReleased) return
    for (let i = 0; i < batches.length; i++) {
      const { length } = batches[i]!
      const reserved = length < this.openBytes ? length : this.openBytes
      this.openBytes -= reserved
      this.period.bytes -= reserved
      this.filledBytes += length
      this.#built.bytes += length
      if (length > this.batchBytes) this.batchBytes = length
    }
  }
}

/**
 * Admits a read manager's responses by their bytes, before they are read or leased (ADR 97). Concurrent responses shrink
 * to a share of the budget, and further requests wait. Requests whose topic's last response suggests a small one have a
 * queue of their own.
 */
export class ResponseBudget {
  /** Set once the process serves requests. */
  outlets: Outlets = { unsentBytes: 0, clientUnsentBytes: 0 }
  admission: { readonly queuedCount: number } = { queuedCount: 0 }
  readonly #waitMsMax: number
  readonly #built = { bytes: 0 }
  readonly #sizes = new Map<string, Sizes>()
  readonly #large: ReservationQueue = new ReservationQueue(
    RESPONSE_LIMITS.periodMs.large,
    () =>
      this.usedBytes < RESPONSE_LIMITS.bytesMax &&
      this.outlets.clientUnsentBytes <= CLIENT_UNSENT_LIMITS.fullBytes,
  )
  readonly #small: ReservationQueue = new ReservationQueue(
    RESPONSE_LIMITS.periodMs.small,
    () => this.#small.count < RESPONSE_LIMITS.smallCountMax,
  )

  /** @param timeoutMs the timeout of a request, without its long poll */
  constructor(timeoutMs: number) {
    this.#waitMsMax = timeoutMs * RESPONSE_LIMITS.waitShare
  }

  get usedBytes(): number {
    return this.#large.bytes + this.#built.bytes + this.outlets.unsentBytes
  }

  get waitingCount(): number {
    return this.#large.waitingCount + this.#small.waitingCount
  }

  /** True if the response may be large, and there is no room for it now. */
  lacksRoom(demand: Demand): boolean {
    const expected = this.#expectedBytes(demand)
    return (expected === undefined || expected > SMALL_RESPONSE_BYTES) && !this.#large.isOpen
  }

  /**
   * @param extraWaitMs what is left of the request's long poll
   * @throws BrokerError OVERLOADED, as a rejection, if no room is freed in time
   */
  reserve(demand: Demand, extraWaitMs = 0): Reservation | Promise<Reservation> {
    const queue = this.#queueOf(demand)
    return queue.isOpen ? this.#grant(demand, queue) : this.#await(demand, extraWaitMs)
  }

  /** Skips the queue, for a pass that takes no messages, or whose messages a broker has already pushed into memory. */
  reserveAtOnce({ topic, bytesMax }: Demand): Reservation {
    const allowed =
      this.#large.waitingCount === 0 ? bytesMax : Math.min(bytesMax, RESPONSE_LIMITS.shrunkBytes)
    return new Reservation(topic, allowed, 0, this.#small.current, this.#built)
  }

  /** Call it once, when the response is handed to its connection, or has failed. */
  release(reservation: Reservation, messageCount: number): void {
    const { topic, period, openBytes, filledBytes, batchBytes } = reservation
    reservation.isReleased = true
    period.count--
    period.bytes -= openBytes
    this.#built.bytes -= filledBytes
    if (messageCount > 0) {
      const messageBytes = filledBytes / messageCount
      const sizes = this.#sizes.get(topic)
      if (sizes === undefined) {
        if (this.#sizes.size >= SIZES_MAX) this.#sizes.clear()
        this.#sizes.set(topic, { messageBytes, batchBytes })
      } else {
        sizes.messageBytes = messageBytes
        sizes.batchBytes = batchBytes
      }
    }
    this.#small.startWaiting()
    this.#large.startWaiting()
  }

  /** Twice the size that the topic's last response suggests. */
  #expectedBytes({ topic, messagesMax }: Demand): number | undefined {
    const sizes = this.#sizes.get(topic)
    if (sizes === undefined) return undefined
    const expected = 2 * messagesMax * sizes.messageBytes
    const passesSlowClients =
      this.outlets.clientUnsentBytes > CLIENT_UNSENT_LIMITS.fullBytes &&
      sizes.messageBytes <= RESPONSE_LIMITS.smallMessageBytes
    return passesSlowClients ? Math.min(expected, SMALL_RESPONSE_BYTES) : expected
  }

  #queueOf(demand: Demand): ReservationQueue {
    const large = this.#large
    // A lone request gets its full size, whatever its topic's history.
    if ((large.count === 0 || demand.isBrowse === true) && large.isOpen) return large
    const expected = this.#expectedBytes(demand)
    if (expected !== undefined) return expected > SMALL_RESPONSE_BYTES ? large : this.#small
    return large.isOpen && 2 * this.usedBytes < RESPONSE_LIMITS.bytesMax ? large : this.#small
  }

  #grant(demand: Demand, queue: ReservationQueue): Reservation {
    const { topic } = demand
    const { shrunkBytes } = RESPONSE_LIMITS
    if (queue === this.#small)
      return new Reservation(topic, Math.min(demand.bytesMax, shrunkBytes), 0, queue.current, this.#built)
    const queued = demand.isBrowse === true ? this.admission.queuedCount : 0
    const others = queue.count + queue.waitingCount + queued
    // The shares of a steady load add up to half of the budget, which leaves room for a burst.
    let share = RESPONSE_LIMITS.bytesMax / (2 * (others + 1))
    if (others > 0 && demand.isBrowse !== true)
      share = Math.min(share, 2 * (this.#expectedBytes(demand) ?? Infinity))
    if (this.outlets.clientUnsentBytes > CLIENT_UNSENT_LIMITS.softBytes) share = 0
    const bytesMax = Math.min(demand.bytesMax, Math.max(Math.floor(share), shrunkBytes))
    // A broker returns its first batch whatever the limit.
    const reserved = Math.max(bytesMax, this.#sizes.get(topic)?.batchBytes ?? 0)
    return new Reservation(topic, bytesMax, reserved, queue.current, this.#built)
  }

  #await(demand: Demand, extraWaitMs: number): Promise<Reservation> {
    const startedMs = systemClock.monotonic()
    const timeoutMs = this.#waitMsMax + extraWaitMs
    return new Promise((resolve, reject) => {
      const waitIn = (queue: ReservationQueue): void => {
        const start = (): void => {
          // The requests before this one may have found large messages.
          if (queue === this.#small && (this.#expectedBytes(demand) ?? 0) > SMALL_RESPONSE_BYTES) {
            waitIn(this.#large)
            return
          }
          const reservation = this.#grant(demand, queue)
          reservation.waitedMs = Math.min(systemClock.monotonic() - startedMs, this.#waitMsMax)
          resolve(reservation)
        }
        const leftMs = Math.max(startedMs + timeoutMs - systemClock.monotonic(), 1)
        queue.wait(demand.topic, leftMs, start, () => reject(noRoom(timeoutMs)))
      }
      waitIn(this.#queueOf(demand))
    })
  }
}

function noRoom(waitedMs: number): BrokerError {
  noteLimitReached({
    name: 'response_bytes',
    max: RESPONSE_LIMITS.bytesMax,
    remedy:
      'Reads that find no room in time fail with OVERLOADED. Add a read manager, or look for clients that read slowly.',
  })
  return new DroppedRequest(
    'OVERLOADED',
    `No memory for the response was freed within ${Math.round(waitedMs)} ms, because too many other responses are being read or sent. Retry later.`,
    { component: 'read-manager', outcome: 'no' },
  )
}
