import { systemClock } from '@sluice/foundation'

const KIB = 1024
const MIB = 1024 * KIB

/** A ping follows each such amount of bytes. Its pong confirms that the peer has read them. */
const PING_BYTES = 256 * KIB
/** Allows a second batch of the default size, so that the link is not idle while the first one is confirmed. */
const WINDOW_BYTES_MIN = 1.25 * MIB
/** Leaves room in the write buffer for the largest frame, and for requests. */
const WINDOW_BYTES_MAX = 32 * MIB
/** The window holds what the link passes in this time plus two round trips. */
const QUEUE_MS = 200
/** The round trip is measured on an empty link, at most this often. */
const MEASURE_MS = 1000
/** A link that is never empty is drained this often, because its round trip may have grown. */
const DRAIN_MS = 10_000

interface Ping {
  readonly id: number
  readonly sentAt: number
  /** All bytes that were sent before it. */
  readonly sentBytes: number
  /** Those that were unconfirmed, or 0 if it measures the round trip. */
  readonly inFlightBytes: number
}

/**
 * Limits the bytes that a connection's peer has yet to read. A socket accepts megabytes, which a slow link needs seconds
 * to pass, and which no later frame can overtake. A sender that respects the window keeps its backlog, and can reorder it.
 */
export class SendWindow {
  /** While it is positive, one more frame of any size may be sent. */
  roomBytes = WINDOW_BYTES_MIN
  /** True if a frame that is sent now may wait behind others. */
  isBusy = false
  readonly #sendPing: (id: number) => void
  readonly #onRoom: () => void
  readonly #pings: Ping[] = []
  #lastId = 0
  #sizeBytes = WINDOW_BYTES_MIN
  #sentBytes = 0
  #pingedBytes = 0
  #confirmedBytes = 0
  #roundTripMs = Infinity
  #lastMeasuredMs = Infinity
  #measuredAt = 0
  #busySince = 0

  constructor(parts: { readonly sendPing: (id: number) => void; readonly onRoom: () => void }) {
    this.#sendPing = parts.sendPing
    this.#onRoom = parts.onRoom
    this.#measure()
  }

  sent(sizeBytes: number): void {
    this.#sentBytes += sizeBytes
    this.roomBytes -= sizeBytes
    if (this.#sentBytes - this.#pingedBytes < PING_BYTES) return
    this.isBusy = true
    this.#ping(this.#sentBytes - this.#confirmedBytes)
  }

  /** Repeats the last unconfirmed ping, because a full write buffer drops pings and pongs. */
  repeatPing(): void {
    if (this.#pings.length > 0) this.#sendPing(this.#lastId)
  }

  /** Ignores a pong that responds to no unconfirmed ping. */
  confirm(id: number): void {
    const ping = this.#pings.splice(0, this.#pings.findIndex((one) => one.id === id) + 1).at(-1)
    if (ping === undefined) return
    const now = systemClock.monotonic()
    this.#confirmedBytes = ping.sentBytes
    this.#resize(ping, now - ping.sentAt)
    this.isBusy = this.#pings.length > 0
    const isDraining = this.isBusy && now - this.#busySince >= DRAIN_MS
    this.roomBytes = isDraining ? 0 : this.#sizeBytes - this.#sentBytes + this.#confirmedBytes
    if (!this.isBusy && ping.inFlightBytes > 0 && now - this.#measuredAt >= MEASURE_MS) this.#measure()
    this.#onRoom()
  }

  #resize({ inFlightBytes }: Ping, elapsedMs: number): void {
    if (inFlightBytes === 0) {
      // One slow measurement is more likely a stall of the peer than a longer route.
      this.#roundTripMs = Math.min(this.#lastMeasuredMs, elapsedMs)
      this.#lastMeasuredMs = elapsedMs
      return
    }
    this.#roundTripMs = Math.min(this.#roundTripMs, elapsedMs)
    const ratio = (QUEUE_MS + 2 * this.#roundTripMs) / elapsedMs
    const fittingBytes = inFlightBytes * Math.min(ratio, 2)
    const sizeBytes = Math.max(fittingBytes, ratio < 1 ? this.#sizeBytes / 2 : this.#sizeBytes)
    this.#sizeBytes = Math.min(Math.max(sizeBytes, WINDOW_BYTES_MIN), WINDOW_BYTES_MAX)
  }

  #measure(): void {
    this.#measuredAt = systemClock.monotonic()
    this.#ping(0)
  }

  #ping(inFlightBytes: number): void {
    const sentAt = systemClock.monotonic()
    if (this.#pings.length === 0) this.#busySince = sentAt
    // The pings that detect silence have the id 0.
    this.#lastId = (this.#lastId % 0xffff_ffff) + 1
    this.#pingedBytes = this.#sentBytes
    this.#pings.push({ id: this.#lastId, sentAt, sentBytes: this.#sentBytes, inFlightBytes })
    this.#sendPing(this.#lastId)
  }
}
