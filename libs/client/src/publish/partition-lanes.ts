import { isCode } from '../sluice-error.js'
import type { BatchSender, Flight, Sent } from './batch-sender.js'
import { type BatchLimits, MessageQueue, type Waiting } from './message-queue.js'
import { hasId, pinned, type Route, routeOf, SCHEDULE_LOG, type TopicLayout } from './message-route.js'

/** A batch is slow after this long. */
export const SLOW_MS = 200
/** A partition is slow if its batch is, and takes this many times as long as that of the fastest partition. */
const SLOW_FACTOR = 8
/** How long the lanes stay open without finding a slow partition. */
const TRIAL_MS = 1000
/** How long they stay open after the last sign of a slow partition. */
const OPEN_MS = 10_000
const IN_FLIGHT_MAX = 256

interface Parts {
  readonly sender: Pick<BatchSender, 'send' | 'progressOf'>
  readonly layout: TopicLayout
  readonly limits: BatchLimits
  readonly settle: (sent: Sent<Waiting>) => void
}

interface Lane {
  readonly partition: number
  readonly queue: MessageQueue
  /** When the batch in flight was sent, on the monotonic clock. */
  sentAt: number | undefined
  previous: { readonly latencyMs: number; readonly endedAt: number } | undefined
}

/**
 * Publishes with one queue and one batch in flight per partition, so that a slow partition delays only its own
 * messages. That takes more requests, so the lanes close unless they find a slow partition.
 */
export class PartitionLanes {
  /** Resolves when the lanes have closed, and all their messages have been stored or have failed. */
  readonly drained: Promise<void>
  readonly #parts: Parts
  readonly #lanes = new Map<number, Lane>()
  /** The lanes that have messages, and no batch in flight. */
  readonly #ready = new Set<Lane>()
  /** The batches from before the lanes opened, with the routes of their messages that may not be stored yet. */
  readonly #earlier = new Map<Flight<Waiting>, ReadonlySet<Route>>()
  #inFlightCount = 0
  #isOpen = true
  #hasFoundSlow = false
  #reviewAt = performance.now() + TRIAL_MS
  /** The partition for the messages that may go anywhere. It changes with each round of batches. */
  #shared: number | 'unknown' | undefined
  #roundRobinIndex = 0
  #cancelRound: (() => void) | undefined
  #onDrained!: () => void

  /** @param flights the batches in flight, which a lane must not overtake */
  constructor(parts: Parts, flights: Iterable<Flight<Waiting>>) {
    this.#parts = parts
    this.drained = new Promise((resolve) => (this.#onDrained = resolve))
    for (const flight of flights) this.#waitFor(flight)
  }

  get hasFoundSlow(): boolean {
    return this.#hasFoundSlow
  }

  /** Returns false if the lanes have closed. The message must then wait until they are drained. */
  add(message: Waiting): boolean {
    if (this.#isOpen && performance.now() >= this.#reviewAt) this.#review()
    const route =
      this.#isOpen && message.blockedBy === undefined ? routeOf(message, this.#parts.layout) : 'unknown'
    const partition = route === 'any' ? (this.#shared ??= this.#nextPartition()) : route
    if (partition === 'unknown') {
      this.close()
      return false
    }
    const lane = this.#laneOf(partition)
    lane.queue.push(route === 'any' ? pinned(message, lane.partition) : message)
    if (lane.sentAt !== undefined) return true
    this.#ready.add(lane)
    if (lane.queue.hasFullBatch && !this.#isHeld(lane.partition)) this.sendNow()
    else this.#scheduleRound(this.#parts.limits.batchWaitMs)
    return true
  }

  /** Sends a batch for each partition that can take one. */
  sendNow(): void {
    this.#cancelRound?.()
    this.#cancelRound = undefined
    this.#shared = undefined
    for (const lane of this.#ready) {
      if (this.#inFlightCount >= IN_FLIGHT_MAX) break
      if (!this.#isHeld(lane.partition)) void this.#send(lane)
    }
    if (!this.#isOpen && this.#inFlightCount + this.#ready.size + this.#earlier.size === 0) this.#onDrained()
  }

  close(): void {
    if (!this.#isOpen) return
    this.#isOpen = false
    this.sendNow()
  }

  #waitFor(flight: Flight<Waiting>): void {
    const { layout, sender } = this.#parts
    const { batch } = flight
    const routes = new Set(batch.map((message) => routeOf(message, layout)))
    this.#earlier.set(flight, routes)
    void flight.sent.then(() => {
      this.#earlier.delete(flight)
      this.#reviewAt = Math.max(this.#reviewAt, performance.now() + TRIAL_MS)
      this.sendNow()
    })
    if (routes.size === 1 && !isUnrouted(routes)) return
    void sender.progressOf(flight).then((progress) => {
      if (progress === undefined || !this.#earlier.has(flight)) return
      const pending = new Set<Route>()
      for (const [i, result] of progress.entries()) {
        const message = batch[i]!
        if ('pendingIn' in result) pending.add(pendingRoute(routeOf(message, layout), result.pendingIn))
        // The cluster sees a retry, so it cannot tell whether a message with an id is a duplicate.
        else if (!hasId(message)) message.resolve(result)
      }
      this.#earlier.set(flight, pending)
      this.sendNow()
    })
  }

  #isHeld(partition: number): boolean {
    for (const routes of this.#earlier.values()) if (routes.has(partition) || isUnrouted(routes)) return true
    return false
  }

  #laneOf(partition: number): Lane {
    const lane = this.#lanes.get(partition) ?? {
      partition,
      queue: new MessageQueue(this.#parts.limits),
      sentAt: undefined,
      previous: undefined,
    }
    this.#lanes.set(partition, lane)
    return lane
  }

  #scheduleRound(waitMs: number): void {
    if (this.#cancelRound !== undefined) return
    if (waitMs === 0) {
      const immediate = setImmediate(() => this.sendNow())
      this.#cancelRound = () => clearImmediate(immediate)
    } else {
      const timer = setTimeout(() => this.sendNow(), waitMs)
      this.#cancelRound = () => clearTimeout(timer)
    }
  }

  async #send(lane: Lane): Promise<void> {
    this.#ready.delete(lane)
    this.#inFlightCount++
    lane.sentAt = performance.now()
    const sent = await this.#parts.sender.send(lane.queue.takeBatch()).sent
    const endedAt = performance.now()
    lane.previous = { latencyMs: endedAt - lane.sentAt, endedAt }
    lane.sentAt = undefined
    this.#inFlightCount--
    if (lane.queue.first !== undefined) this.#ready.add(lane)
    this.#parts.settle(sent)
    // The topic may have been recreated with another layout.
    if (sent.results.some((result) => 'error' in result && isLayoutError(result.error))) this.close()
    if (lane.previous.latencyMs >= SLOW_MS && this.#isOpen) this.#review()
    this.#cancelRound?.()
    this.#cancelRound = undefined
    this.#scheduleRound(0)
  }

  /** Keeps the lanes open while a partition is slow. */
  #review(): void {
    const now = performance.now()
    const latencies = [...this.#lanes.values()]
      .flatMap((lane) => latencyOf(lane, now) ?? [])
      .sort((a, b) => a - b)
    if (latencies.length > 0 && latencies.at(-1)! >= Math.max(SLOW_MS, SLOW_FACTOR * latencies[0]!)) {
      this.#hasFoundSlow = true
      this.#reviewAt = now + OPEN_MS
    } else if (this.#earlier.size > 0 || this.#isUndecided(latencies.length, now))
      this.#reviewAt = now + TRIAL_MS
    else if (now >= this.#reviewAt) this.close()
  }

  /** True if a batch is overdue, and a partition that has not been measured may be faster. */
  #isUndecided(measuredCount: number, now: number): boolean {
    if (measuredCount >= this.#parts.layout.partitionCount) return false
    return [...this.#lanes.values()].some(({ sentAt = now }) => now - sentAt >= SLOW_MS)
  }

  /**
   * Chooses among the partitions for keys, because the others may be closed at any time. If those are all slow, the
   * cluster has to choose.
   */
  #nextPartition(): number | 'unknown' {
    const { keyPartitionCount: count, partitionCount } = this.#parts.layout
    const now = performance.now()
    let held: number | undefined
    for (let step = 0; step < count; step++) {
      const partition = (this.#roundRobinIndex++ % count) + 1
      const lane = this.#lanes.get(partition)
      if (lane !== undefined && (latencyOf(lane, now) ?? 0) >= SLOW_MS) continue
      if (!this.#isHeld(partition)) return partition
      held ??= partition
    }
    return held ?? (count < partitionCount ? 'unknown' : (this.#roundRobinIndex++ % count) + 1)
  }
}

/** Returns how long a lane's batches take at least, or `undefined` if there is no recent evidence. */
function latencyOf({ sentAt, previous }: Lane, now: number): number | undefined {
  const previousMs =
    previous !== undefined && now - previous.endedAt < OPEN_MS ? previous.latencyMs : undefined
  const currentMs = sentAt === undefined ? 0 : now - sentAt
  return currentMs >= SLOW_MS ? Math.max(currentMs, previousMs ?? 0) : previousMs
}

function isUnrouted(routes: ReadonlySet<Route>): boolean {
  return routes.has('any') || routes.has('unknown')
}

/** @param partition the name that the cluster reported, such as `orders.1` */
function pendingRoute(route: Route, partition: string): Route {
  if (route === SCHEDULE_LOG || route === 'unknown') return route
  return Number(partition.slice(partition.lastIndexOf('.') + 1))
}

function isLayoutError(error: unknown): boolean {
  return isCode(error, 'TOPIC_NOT_FOUND') || isCode(error, 'PARTITION_NOT_FOUND')
}
