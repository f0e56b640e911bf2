import type { ActivityReport } from '@sluice/contracts'
import { type Clock, sharedInterval } from '@sluice/foundation'
import type { Logger } from 'pino'

type ActorKind = 'producer' | 'consumer'

const INTERVAL_MS = 1000
/** The time within which activity normally reaches the metadata: one report, and one commit by the leader. */
export const REPORT_LAG_MS = 2500
/** How often a consumer with a waiting request or an open stream is reported. */
const WAITING_REPORT_MS = 5000
/** The limit of one report, for producers and for consumers. The rest go into the next report. */
const REPORTED_MAX = 10_000
/** The limit for producers and for consumers. The least recently seen, which were already reported, are evicted. */
const REMEMBERED_MAX = 200_000
/** How long reported activity is remembered. By then, it has long reached this process's copy of the metadata. */
const REMEMBERED_MS = 60_000

/** Reports active clients to the metadata leader once a second, so that a client's request costs only one map update. */
export class ActivityReporter {
  readonly #clock: Clock
  readonly #send: (report: ActivityReport) => Promise<void>
  readonly #logger: Logger
  readonly #seen = { producer: new Map<number, number>(), consumer: new Map<number, number>() }
  readonly #unreported = { producer: new Set<number>(), consumer: new Set<number>() }
  /** The number of waiting requests and open streams, by consumer id. */
  readonly #waiting = new Map<number, number>()
  #waitingSeenAt = -Infinity
  #stop: (() => void) | undefined
  #sending: Promise<void> | undefined

  constructor(parts: {
    readonly clock: Clock
    readonly send: (report: ActivityReport) => Promise<void>
    readonly logger: Logger
  }) {
    this.#clock = parts.clock
    this.#send = parts.send
    this.#logger = parts.logger
  }

  start(): void {
    this.#stop ??= sharedInterval(INTERVAL_MS, () => {
      this.#seeWaiting()
      this.#sending ??= this.report().finally(() => (this.#sending = undefined))
    })
  }

  seen(kind: ActorKind, id: number): void {
    const seen = this.#seen[kind]
    // Deleting first keeps the map in least-recently-seen order.
    seen.delete(id)
    seen.set(id, this.#clock.now())
    this.#unreported[kind].add(id)
    if (seen.size > REMEMBERED_MAX) {
      const oldest = seen.keys().next().value!
      seen.delete(oldest)
      this.#unreported[kind].delete(oldest)
    }
  }

  /** Counts a consumer as active until the result is disposed. */
  waiting(consumerId: number): Disposable {
    const waiting = this.#waiting
    waiting.set(consumerId, (waiting.get(consumerId) ?? 0) + 1)
    return {
      [Symbol.dispose]() {
        const count = waiting.get(consumerId)! - 1
        if (count === 0) waiting.delete(consumerId)
        else waiting.set(consumerId, count)
      },
    }
  }

  /** Returns the time of a client's last request to this process, if it was recent, in milliseconds since the epoch. */
  lastSeen(kind: ActorKind, id: number): number | undefined {
    return this.#seen[kind].get(id)
  }

  /** Never rejects. After a failure, the activity goes into the next report. */
  async report(): Promise<void> {
    const producers = this.#take('producer')
    const consumers = this.#take('consumer')
    if (producers.length + consumers.length === 0) return
    try {
      await this.#send({ now: this.#clock.now(), producers, consumers, brokers: [] })
    } catch (error) {
      for (const [id] of producers) this.#markUnreported('producer', id)
      for (const [id] of consumers) this.#markUnreported('consumer', id)
      this.#logger.debug({ err: error }, 'could not report producer and consumer activity')
    }
  }

  async close(): Promise<void> {
    this.#stop?.()
    this.#stop = undefined
    await this.#sending
  }

  #seeWaiting(): void {
    const now = this.#clock.monotonic()
    if (now - this.#waitingSeenAt < WAITING_REPORT_MS) return
    this.#waitingSeenAt = now
    for (const id of this.#waiting.keys()) this.seen('consumer', id)
  }

  #take(kind: ActorKind): (readonly [number, number])[] {
    const unreported = this.#unreported[kind]
    const recentSince = this.#clock.now() - REMEMBERED_MS
    for (const [id, at] of this.#seen[kind]) {
      if (at >= recentSince || unreported.has(id)) break
      this.#seen[kind].delete(id)
    }
    const taken: (readonly [number, number])[] = []
    for (const id of unreported) {
      if (taken.length === REPORTED_MAX) break
      unreported.delete(id)
      taken.push([id, this.#seen[kind].get(id)!])
    }
    return taken
  }

  #markUnreported(kind: ActorKind, id: number): void {
    if (this.#seen[kind].has(id)) this.#unreported[kind].add(id)
  }
}
