import type { ActivityReport } from '@sluice/contracts'
import { type Clock, sharedInterval } from '@sluice/foundation'
import type { Logger } from 'pino'

type ActorKind = 'producer' | 'consumer'

const INTERVAL_MS = 1000
/** The time within which activity normally reaches the metadata: one report, and one commit by the leader. */
export const REPORT_LAG_MS = 2500
/** How often a consumer with a waiting request or an open stream is reported, unless it would count as dead by then. */
const WAITING_REPORT_MS = 5000
const REPORTS_PER_TIMEOUT_MIN = 4
/** The limit of one report, for producers and for consumers. The rest go into the next report. */
const REPORTED_MAX = 10_000
/** The limit for producers and for consumers. The least recently seen, which were already reported, are evicted. */
const REMEMBERED_MAX = 200_000
/** How long reported activity is remembered. By then, it has long reached this process's copy of the metadata. */
const REMEMBERED_MS = 60_000

/**
 * Reports active clients to the metadata leader once a second, so that a client's request costs only one map update.
 * Each report costs every broker a disk sync, so waiting consumers are reported in rounds, which all managers run in the
 * same second.
 */
export class ActivityReporter {
  readonly #clock: Clock
  readonly #send: (report: ActivityReport) => Promise<void>
  readonly #deadAfterMs: () => number
  readonly #logger: Logger
  readonly #seen = { producer: new Map<number, number>(), consumer: new Map<number, number>() }
  readonly #unreported = { producer: new Set<number>(), consumer: new Set<number>() }
  /** The number of waiting requests and open streams, by consumer id. */
  readonly #waiting = new Map<number, number>()
  /** The consumers that were reported as waiting in this round. While they wait, their further requests are left to the next one. */
  readonly #inRound = new Set<number>()
  #round: number | undefined
  #stop: (() => void) | undefined
  #sending: Promise<void> | undefined

  constructor(parts: {
    readonly clock: Clock
    readonly send: (report: ActivityReport) => Promise<void>
    /** Returns the silence after which a consumer counts as dead. */
    readonly deadAfterMs: () => number
    readonly logger: Logger
  }) {
    this.#clock = parts.clock
    this.#send = parts.send
    this.#deadAfterMs = parts.deadAfterMs
    this.#logger = parts.logger
  }

  start(): void {
    this.#stop ??= sharedInterval(INTERVAL_MS, () => {
      this.#sending ??= this.#reportDue().finally(() => (this.#sending = undefined))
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
  async report(isDeferred?: (consumerId: number) => boolean): Promise<void> {
    const producers = this.#take('producer')
    const consumers = this.#take('consumer', isDeferred)
    if (producers.length + consumers.length === 0) return
    try {
      await this.#send({ now: this.#clock.now(), producers, consumers, brokers: [] })
    } catch (error) {
      this.#inRound.clear()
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

  #reportDue(): Promise<void> {
    const roundMs = Math.min(WAITING_REPORT_MS, this.#deadAfterMs() / REPORTS_PER_TIMEOUT_MIN)
    // The timer fires just before or after a full second.
    const round = Math.floor((this.#clock.now() + INTERVAL_MS / 2) / roundMs)
    if (round !== this.#round) {
      this.#round = round
      this.#inRound.clear()
      for (const id of this.#waiting.keys()) this.seen('consumer', id)
    }
    return this.report((id) => this.#inRound.has(id) && this.#waiting.has(id))
  }

  #take(kind: ActorKind, isDeferred?: (id: number) => boolean): (readonly [number, number])[] {
    const unreported = this.#unreported[kind]
    const recentSince = this.#clock.now() - REMEMBERED_MS
    for (const [id, at] of this.#seen[kind]) {
      if (at >= recentSince || unreported.has(id)) break
      this.#seen[kind].delete(id)
    }
    const taken: (readonly [number, number])[] = []
    for (const id of unreported) {
      if (taken.length === REPORTED_MAX) break
      if (isDeferred?.(id) === true) continue
      if (kind === 'consumer' && this.#waiting.has(id)) this.#inRound.add(id)
      unreported.delete(id)
      taken.push([id, this.#seen[kind].get(id)!])
    }
    return taken
  }

  #markUnreported(kind: ActorKind, id: number): void {
    if (this.#seen[kind].has(id)) this.#unreported[kind].add(id)
  }
}
