import type { Random } from '@sluice/foundation'
import type { EventLoop } from '../world/event-loop.js'
import type { Wire } from './wire.js'

const LATENCY_MS_MIN = 0.05
const JITTER_MS = 0.5
/** A few packets are much slower, as when the receiver collects garbage. This reorders different connections. */
const SLOW_SHARE = 0.01
const SLOW_JITTER_MS = 30
const RETRANSMIT_MS_MAX = 200

export interface Impairment {
  /** Packets are dropped silently, and TCP retransmits them after the link has healed. */
  readonly isCut?: boolean
  readonly delayMs?: number
}

/** One direction of the network between two processes. It outlives their restarts. */
export class Link {
  /** Undefined while the bandwidth is unlimited. */
  wire: Wire | undefined
  readonly #loop: EventLoop
  readonly #random: Random
  readonly #retransmissions: (() => void)[] = []
  #cuts = 0
  #delayMs = 0

  constructor(loop: EventLoop, random: Random) {
    this.#loop = loop
    this.#random = random
  }

  impair({ isCut = false, delayMs = 0 }: Impairment): () => void {
    this.#cuts += Number(isCut)
    this.#delayMs += delayMs
    let isHealed = false
    return () => {
      if (isHealed) return
      isHealed = true
      this.#cuts -= Number(isCut)
      this.#delayMs -= delayMs
      for (const arrive of this.#retransmissions.splice(0))
        this.send(arrive, this.#random.next() * RETRANSMIT_MS_MAX)
    }
  }

  /** Packets may overtake each other. `arrive` runs outside any process, as the kernel would. */
  send(arrive: () => void, waitMs = 0): void {
    const jitterMs = this.#random.next() < SLOW_SHARE ? SLOW_JITTER_MS : JITTER_MS
    const latencyMs = LATENCY_MS_MIN + this.#random.next() * jitterMs + this.#delayMs
    this.#loop.at(this.#loop.nowMs + waitMs + latencyMs, () => {
      if (this.#cuts > 0) this.#retransmissions.push(arrive)
      else arrive()
    })
  }
}
