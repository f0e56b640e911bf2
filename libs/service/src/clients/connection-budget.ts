import type { Socket } from 'node:net'
import { noteLimitReached, processLocal, systemClock } from '@sluice/foundation'
import { openFilesMax } from './open-files.js'
import { type BudgetHolder, PROGRESS_LIMITS, ProgressWatch } from './progress-watch.js'
import { tcpSocketOf } from './socket-bytes.js'

export const FILE_RESERVE = {
  /** The part of the open files that is kept for the log, PostgreSQL and spare connections. */
  share: 1 / 4,
  filesMax: 1024,
  /** The part of the reserve that each HTTP listener has for spare connections. */
  spareShare: 1 / 8,
} as const

/** With this many connections, a lowered limit of open files is noticed without a new connection. */
const WATCHED_COUNT = 64
/** Below every listener's own limit of connections. */
const SAMPLED_COUNT = 5000
const UNUSED_KEPT_MAX = 512
const EVICTION_REASON = 'the server has reached its limit of connections, and this one was idle or stalled'

/** The spare connections of one listener, the oldest first. */
export type Spares = Set<Entry>

interface Entry {
  readonly socket: Socket
  readonly address: string
  holder: BudgetHolder
  /** Set while the connection is a spare one. */
  spares: Spares | undefined
}

/**
 * Bounds the connections of all listeners of a process, so that storage always finds a free file descriptor.
 *
 * At the limit, a new connection replaces one that is idle or has stalled. If all are at work, an HTTP listener still takes
 * a few _spare_ connections, because it cannot tell a peer or a health check from a client before it has read a request.
 */
export class ConnectionBudget {
  /** While this is 0, no request needs `mayStay` or `mayWork`. Only this class changes it. */
  spareCount = 0
  /** Reads the limit of open files. Tests replace it. */
  filesMax = openFilesMax
  readonly #watch = new ProgressWatch(() => this.#tick())
  /** By TCP socket. */
  readonly #entries = new Map<Socket, Entry>()
  /** The connections that may not have begun a request yet, the oldest first. */
  readonly #unused = new Set<Entry>()
  /** The connections to evict, the next one last. Each sample discards the list. */
  #candidates: Entry[] | undefined
  /** Includes outgoing connections, but not spare ones. */
  #count = 0
  #max = Infinity
  #sparesMax = 0
  #measuredAtMs = -Infinity

  /**
   * Counts an accepted connection until it closes. Returns false if there is no room, and the caller must close it.
   * @param spares the listener's set, if it takes spare connections
   */
  admit(socket: Socket, holder: BudgetHolder, spares?: Spares): boolean {
    this.#measure()
    const hasRoom = this.#makeRoom()
    if (!hasRoom && (spares === undefined || !this.#makeSpareRoom(spares))) return false
    const entry: Entry = { socket, address: socket.remoteAddress ?? '', holder, spares: undefined }
    this.#entries.set(socket, entry)
    this.#place(entry, hasRoom ? undefined : spares)
    socket.once('close', () => this.#remove(entry))
    return true
  }

  /** Replaces a connection's holder after a TLS handshake or a protocol upgrade. Returns false if it is not counted. */
  handOver(socket: Socket, holder: BudgetHolder): boolean {
    const entry = this.#entries.get(tcpSocketOf(socket))
    if (entry !== undefined) entry.holder = holder
    return entry !== undefined
  }

  /**
   * Counts a connection that this process opens for a client's request.
   * @returns the function to call once when it has closed, or `undefined` if there is no room
   */
  takeOutgoing({ isLasting }: { readonly isLasting: boolean }): (() => void) | undefined {
    this.#measure()
    if (!this.#makeRoom() && (isLasting || this.#count >= this.#max + this.#sparesMax / 2)) return undefined
    this.#count++
    return () => {
      this.#count--
    }
  }

  /** Returns whether a request may keep its connection, as a long poll does. A spare one needs room in the budget for that. */
  mayStay(socket: Socket): boolean {
    const entry = this.#entries.get(tcpSocketOf(socket))
    if (entry?.spares === undefined) return true
    if (!this.#makeRoom()) return false
    this.#displace(entry)
    this.#place(entry, undefined)
    return true
  }

  /** Returns whether a connection may serve a client's short request. Half of the spare ones are left to health checks. */
  mayWork(socket: Socket): boolean {
    if (this.mayStay(socket)) return true
    const spares = this.#entries.get(tcpSocketOf(socket))?.spares ?? []
    return [...spares].filter(({ holder }) => holder.state !== 'idle').length <= this.#sparesMax / 2
  }

  /** Closes one idle or stalled connection, and returns false if there is none. */
  evict(isEligible: (holder: BudgetHolder) => boolean = () => true): boolean {
    const entry = this.#oldestOfUnusedFlood(isEligible) ?? this.#nextCandidate(isEligible)
    if (entry !== undefined) this.#evict(entry)
    return entry !== undefined
  }

  #makeRoom(): boolean {
    if (this.#count < this.#max) return true
    noteLimitReached({
      name: 'connections',
      max: this.#max,
      remedy:
        'Idle and stalled connections are closed, and if there are none, new ones are rejected. Look for a client that leaks connections, or raise the limit of open files.',
    })
    while (this.#count >= this.#max) if (!this.evict()) return false
    return true
  }

  #makeSpareRoom(spares: Spares): boolean {
    if (spares.size < this.#sparesMax) return true
    const entry = spares
      .values()
      .find(({ holder }) => holder.state === 'idle' || this.#watch.hasStalled(holder))
    if (entry !== undefined) this.#evict(entry)
    return entry !== undefined
  }

  /** A leak can fill the budget between two samples. The newest connections stay, because their requests may be on the way. */
  #oldestOfUnusedFlood(isEligible: (holder: BudgetHolder) => boolean): Entry | undefined {
    let oldest: Entry | undefined
    let count = 0
    for (const entry of this.#unused) {
      const { holder } = entry
      if (holder.servedMark !== 0 || holder.state !== 'idle') this.#unused.delete(entry)
      else if (isEligible(holder)) {
        oldest ??= entry
        if (++count > Math.min(this.#max / 4, UNUSED_KEPT_MAX)) return oldest
      }
    }
    return undefined
  }

  #nextCandidate(isEligible: (holder: BudgetHolder) => boolean): Entry | undefined {
    const candidates = (this.#candidates ??= this.#rank())
    for (let index = candidates.length - 1; index >= 0; index--) {
      const entry = candidates[index]!
      if (!isEligible(entry.holder)) continue
      candidates.splice(index, 1)
      if (this.#entries.has(entry.socket) && this.#isEvictable(entry)) return entry
    }
    return undefined
  }

  /** The address with the most such connections loses them first, and of those, the one that has been quiet the longest. */
  #rank(): Entry[] {
    const evictable = this.#entries.values().filter((entry) => this.#isEvictable(entry))
    return Map.groupBy(evictable, ({ address }) => address)
      .values()
      .flatMap((entries) =>
        entries
          .map((entry) => ({ entry, quiet: this.#watch.quietSamplesOf(entry.holder) }))
          .reverse()
          .sort((a, b) => a.quiet - b.quiet)
          .map(({ entry }, rank) => ({ entry, rank })),
      )
      .toArray()
      .sort((a, b) => a.rank - b.rank)
      .map(({ entry }) => entry)
  }

  #isEvictable({ holder, spares }: Entry): boolean {
    if (spares !== undefined) return false
    const isBetweenRequests = holder.state === 'idle' && holder.servedMark !== 0
    return isBetweenRequests ? this.#watch.quietSamplesOf(holder) > 0 : this.#watch.hasStalled(holder)
  }

  #evict(entry: Entry): void {
    this.#remove(entry)
    entry.holder.evict(EVICTION_REASON)
  }

  #remove(entry: Entry): void {
    if (this.#entries.delete(entry.socket)) this.#displace(entry)
  }

  #place(entry: Entry, spares: Spares | undefined): void {
    entry.spares = spares?.add(entry)
    if (spares === undefined) {
      this.#count++
      this.#unused.add(entry)
    } else this.spareCount++
    if (this.#isWatched()) this.#watch.start()
  }

  #displace(entry: Entry): void {
    this.#unused.delete(entry)
    if (entry.spares === undefined) this.#count--
    else {
      entry.spares.delete(entry)
      this.spareCount--
    }
  }

  #isWatched(): boolean {
    return this.#count >= Math.min(WATCHED_COUNT, this.#max / 2)
  }

  #tick(): boolean {
    this.#measure()
    this.#candidates = undefined
    if (this.#count >= Math.min(SAMPLED_COUNT, this.#max / 2))
      for (const { holder } of this.#entries.values()) this.#watch.sample(holder)
    if (this.#count > this.#max + this.#sparesMax / 2) this.#makeRoom()
    return this.#isWatched()
  }

  #measure(): void {
    const now = systemClock.monotonic()
    if (now - this.#measuredAtMs < PROGRESS_LIMITS.sampleMs / 2) return
    this.#measuredAtMs = now
    const filesMax = this.filesMax()
    const reserve = Math.min(Math.ceil(filesMax * FILE_RESERVE.share), FILE_RESERVE.filesMax)
    this.#max = filesMax - reserve
    this.#sparesMax = Math.ceil(reserve * FILE_RESERVE.spareShare)
  }
}

/** The services of `sluice start --single` share one budget, as they share the limit of open files. */
export const connectionBudget = processLocal(() => new ConnectionBudget())
