import { systemClock } from '../clock.js'
import { onAbort } from '../on-abort.js'
import { noteActivity } from './activity.js'
import { Rotation } from './rotation.js'
import { Task } from './task.js'
import { SLICE } from './work-scheduler.js'

/** The slice measures only the synchronous part of a start, so their number is limited too. */
export const STARTS_PER_SLICE_MAX = 32
const START_STEPS = SLICE.stepsMax / STARTS_PER_SLICE_MAX

export interface AdmissionLimits {
  /** Beyond this many running requests, each lane may run only `lane.min`. */
  readonly runningMax: number
  /**
   * The range of a lane's limit on running requests. Each request that takes longer than `slowMs` lowers the limit by one,
   * and each faster one raises it while others wait. Costly requests therefore run few at a time, and end before their timeouts.
   */
  readonly lane: { readonly min: number; readonly initial: number; readonly max: number }
  readonly slowMs: number
  /** A lane may queue as many requests as the queue has free places, so that a flood always leaves room for other lanes. */
  readonly queuedMax: number
  readonly waitMsMax: number
}

/** A request that can wait. Those with the same owner, operation and resource form a lane, and start in order. */
export interface Applicant {
  /** An access key or a partition. Owners take turns, and so do the lanes of an owner. */
  readonly owner: string | number
  /** A constant, because metrics and the reports of stalls show it. */
  readonly operation: string
  /** What can hang on its own, such as a topic. */
  readonly resource?: string | undefined
  /** Its signal is read only if the request has to wait. */
  readonly caller: { readonly signal: AbortSignal }
  /** Returns true for a long poll, which starts in its turn, but then holds no slot. */
  readonly isParked?: (() => boolean) | undefined
}

/** Why a request was never started. */
export type DropReason = 'full' | 'timeout' | 'abandoned'

interface Lane {
  readonly key: string
  readonly owner: Applicant['owner']
  /** The functions that start the waiting requests, oldest first. */
  readonly waiting: Set<() => void>
  runningCount: number
  limit: number
}

/**
 * Limits the requests that can wait, so that more load never means less completed work. Every lane can always run a few
 * requests. Slow or hung requests therefore cannot block other lanes, and a request may await one of another lane.
 */
export class Admission {
  readonly #limits: AdmissionLimits
  readonly #drop: (reason: DropReason, operation: string) => Error
  readonly #task = new Task('admission')
  readonly #lanes = new Map<string, Lane>()
  readonly #ready = new LaneRotation()
  /** The lanes that only `runningMax` holds back. */
  readonly #blocked = new LaneRotation()
  #runningCount = 0
  #queuedCount = 0
  #isStarting = false

  /** @param drop is called once for each request that is never started, and returns its error */
  constructor(limits: AdmissionLimits, drop: (reason: DropReason, operation: string) => Error) {
    this.#limits = limits
    this.#drop = drop
  }

  get runningCount(): number {
    return this.#runningCount
  }

  get queuedCount(): number {
    return this.#queuedCount
  }

  /** Calls `work` in the request's turn, which can be synchronously, or never calls it and rejects. */
  run<Result>(applicant: Applicant, work: () => Result | Promise<Result>): Promise<Result> {
    const lane = this.#laneOf(applicant)
    const start = (): Promise<Result> => this.#start(lane, applicant, work)
    if (!this.#isStarting && lane.waiting.size === 0 && this.#hasSlot(lane) && !this.#task.isDue(START_STEPS))
      return start()
    const { operation, caller } = applicant
    const signal = lane.waiting.size < this.#limits.queuedMax - this.#queuedCount ? caller.signal : undefined
    if (signal?.aborted === false) return this.#enqueue(lane, operation, signal, start)
    this.#update(lane)
    return Promise.reject(this.#drop(signal === undefined ? 'full' : 'abandoned', operation))
  }

  #laneOf({ owner, operation, resource = '' }: Applicant): Lane {
    const key = `${operation}\n${owner}\n${resource}`
    let lane = this.#lanes.get(key)
    if (lane === undefined) {
      lane = { key, owner, waiting: new Set(), runningCount: 0, limit: this.#limits.lane.initial }
      this.#lanes.set(key, lane)
    }
    return lane
  }

  #hasSlot({ runningCount, limit }: Lane): boolean {
    return runningCount < (this.#runningCount < this.#limits.runningMax ? limit : this.#limits.lane.min)
  }

  #enqueue<Result>(
    lane: Lane,
    operation: string,
    signal: AbortSignal,
    start: () => Promise<Result>,
  ): Promise<Result> {
    return new Promise((resolve, reject) => {
      const leave = (): void => {
        systemClock.clearTimeout(timer)
        stopListening()
        lane.waiting.delete(begin)
        this.#queuedCount--
      }
      const begin = (): void => {
        leave()
        resolve(start())
      }
      const drop = (reason: DropReason): void => {
        leave()
        this.#update(lane)
        reject(this.#drop(reason, operation))
      }
      const timer = systemClock.setTimeout(() => drop('timeout'), this.#limits.waitMsMax)
      const stopListening = onAbort(signal, () => drop('abandoned'))
      lane.waiting.add(begin)
      this.#queuedCount++
      this.#update(lane)
    })
  }

  async #start<Result>(
    lane: Lane,
    { operation, isParked }: Applicant,
    work: () => Result | Promise<Result>,
  ): Promise<Result> {
    noteActivity(operation)
    const startedMs = systemClock.monotonic()
    let holdsSlot = true
    lane.runningCount++
    this.#runningCount++
    try {
      if (isParked?.() === true) {
        holdsSlot = false
        this.#release(lane)
      }
      return await work()
    } finally {
      if (holdsSlot) {
        this.#adapt(lane, systemClock.monotonic() - startedMs)
        this.#release(lane)
      }
    }
  }

  #adapt(lane: Lane, durationMs: number): void {
    const { min, max } = this.#limits.lane
    if (durationMs > this.#limits.slowMs) lane.limit = Math.max(lane.limit - 1, min)
    else if (lane.waiting.size > 0) lane.limit = Math.min(lane.limit + 1, max)
  }

  #release(lane: Lane): void {
    lane.runningCount--
    this.#runningCount--
    this.#update(lane)
  }

  /** Gives a lane its next turn, or forgets an idle one. */
  #update(lane: Lane): void {
    if (lane.waiting.size === 0) {
      // The key may belong to a newer lane.
      if (lane.runningCount === 0 && this.#lanes.get(lane.key) === lane) this.#lanes.delete(lane.key)
    } else if (this.#hasSlot(lane)) this.#ready.add(lane)
    else if (lane.runningCount < lane.limit) this.#blocked.add(lane)
    if (!this.#isStarting && this.#nextTurns() !== undefined) void this.#startWaiting()
  }

  #nextTurns(): LaneRotation | undefined {
    if (this.#blocked.size > 0 && this.#runningCount < this.#limits.runningMax) return this.#blocked
    return this.#ready.size > 0 ? this.#ready : undefined
  }

  async #startWaiting(): Promise<void> {
    this.#isStarting = true
    // The requests that end in the same turn send their responses first.
    await this.#task.yield()
    for (let turns = this.#nextTurns(); turns !== undefined; turns = this.#nextTurns()) {
      const lane = turns.shift()
      if (this.#hasSlot(lane)) lane.waiting.values().next().value?.()
      this.#update(lane)
      if (this.#task.isDue(START_STEPS)) await this.#task.yield()
    }
    this.#isStarting = false
  }
}

/** A rotation of owners that holds each lane at most once. */
class LaneRotation {
  readonly #members = new Set<Lane>()
  readonly #rotation = new Rotation<Lane>(({ owner }) => owner)

  get size(): number {
    return this.#members.size
  }

  add(lane: Lane): void {
    if (this.#members.has(lane)) return
    this.#members.add(lane)
    this.#rotation.push(lane)
  }

  shift(): Lane {
    const lane = this.#rotation.shift()!
    this.#members.delete(lane)
    return lane
  }
}
