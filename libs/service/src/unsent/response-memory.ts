import { systemClock } from '@sluice/foundation'
import { type Holder, Usage } from './usage.js'

export interface Sender extends Holder {
  /** Grows as the client reads, also within one response. */
  readonly sentBytes: number
}

/** The limits of a broker's Kafka listener. */
export const UNSENT_LIMITS = {
  /** Above this size, connections that send neither a whole response nor `progressBytes` in `stallMs` are closed. */
  softBytes: 32 * 1024 * 1024,
  stallMs: 5000,
  progressBytes: 16 * 1024,
  /** At most this much of the largest tenant's responses counts against the fetches of other tenants. */
  largestBytesMax: 24 * 1024 * 1024,
  /** Above this size, connections of the largest tenant are closed at once. */
  bytesMax: 96 * 1024 * 1024,
} as const

type UnsentLimits = Readonly<Record<keyof typeof UNSENT_LIMITS, number>>

/** Bounds the bytes of the responses that clients have not received yet, over all connections. */
export class ResponseMemory {
  readonly #limits: UnsentLimits
  readonly #unsent = new Usage<Sender>()
  /** The connections with unsent responses. Those that the pending sweep checks have their `sentBytes` at its start. */
  readonly #waiting = new Map<Sender, number | undefined>()
  #sweep: NodeJS.Timeout | undefined

  constructor(limits: UnsentLimits = UNSENT_LIMITS) {
    this.#limits = limits
  }

  get bytes(): number {
    return this.#unsent.total
  }

  /** Returns the bytes that count against a tenant's fetches. */
  bytesFor(tenant: string): number {
    const { largestBytesMax } = this.#limits
    if (this.bytes <= largestBytesMax) return this.bytes
    const largest = this.#unsent.largest()
    return this.bytes - (largest.tenant === tenant ? 0 : Math.max(largest.amount - largestBytesMax, 0))
  }

  add(holder: Sender, bytes: number): void {
    if (this.#unsent.add(holder, bytes) === bytes) this.#waiting.set(holder, undefined)
    while (this.bytes > this.#limits.bytesMax) this.#evict(this.#unsent.nextToEvict(), this.#limits.bytesMax)
    this.#scheduleSweep()
  }

  /** Records that a response was sent, or dropped with its connection. */
  release(holder: Sender, bytes: number): void {
    this.#waiting.delete(holder)
    if (this.#unsent.add(holder, -bytes) > 0) this.#waiting.set(holder, undefined)
  }

  #scheduleSweep(): void {
    const { softBytes, stallMs } = this.#limits
    if (this.bytes <= softBytes || this.#sweep !== undefined) return
    for (const holder of this.#waiting.keys()) this.#waiting.set(holder, holder.sentBytes)
    this.#sweep = systemClock
      .setTimeout(() => {
        for (const holder of this.#stalled()) if (this.bytes > softBytes) this.#evict(holder, softBytes)
        this.#sweep = undefined
        this.#scheduleSweep()
      }, stallMs)
      .unref()
  }

  /** Returns the stalled connections, those of larger tenants first. */
  #stalled(): Sender[] {
    return [...this.#waiting]
      .filter(
        ([{ sentBytes }, before]) => before !== undefined && sentBytes - before < this.#limits.progressBytes,
      )
      .map(([holder]) => holder)
      .sort((a, b) => this.#unsent.amountOf(b.tenant) - this.#unsent.amountOf(a.tenant))
  }

  #evict(holder: Sender, limitBytes: number): void {
    this.release(holder, Infinity)
    holder.reject(
      `The client reads too slowly, and the broker has more than ${limitBytes} bytes of unsent responses.`,
    )
  }
}
