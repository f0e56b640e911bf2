import { invariant, type Random, toError } from '@sluice/foundation'
import { processLocals } from '@sluice/foundation/testing'
import { Cpu } from './cpu.js'
import type { EventLoop } from './event-loop.js'
import type { Trace } from './trace.js'

/** The wall-clock time at which every simulation starts. */
const EPOCH_MS = Date.UTC(2030, 0, 7, 12)
const realLocals = processLocals.values

/** The process whose event is being handled. Undefined outside a simulation. */
export let running: SimulatedProcess | undefined

function currentProcess(): SimulatedProcess {
  invariant(running !== undefined, 'this code runs in a simulated process')
  return running
}

export function leaveProcess(): void {
  running = undefined
  processLocals.values = realLocals
}

function enter(process: SimulatedProcess): void {
  running = process
  processLocals.values = process.locals
}

export interface ProcessExit {
  /** Undefined after a kill. */
  readonly code?: number
  /** An uncaught exception or unhandled rejection. */
  readonly error?: Error
}

interface ProcessParts {
  readonly name: string
  readonly pid: number
  readonly random: Random
  readonly loop: EventLoop
  readonly trace: Trace
}

/** Owns events. They wait while it is paused or busy, and are dropped once it has exited. */
export class SimulatedProcess {
  readonly name: string
  readonly pid: number
  readonly random: Random
  readonly loop: EventLoop
  readonly locals = new Map<unknown, unknown>()
  clockOffsetMs = 0
  monotonicOffsetMs = 0
  /** Undefined while CPU time is free. */
  cpu: Cpu | undefined
  readonly #trace: Trace
  readonly #exitListeners = new Set<(exit: ProcessExit) => void>()
  #isAlive = true
  #pausedEvents: (() => void)[] | undefined

  constructor({ name, pid, random, loop, trace }: ProcessParts) {
    this.name = name
    this.pid = pid
    this.random = random
    this.loop = loop
    this.#trace = trace
  }

  get isAlive(): boolean {
    return this.#isAlive
  }

  now(): number {
    return Math.floor(EPOCH_MS + this.loop.nowMs + this.clockOffsetMs)
  }

  monotonic(): number {
    return this.loop.nowMs + this.monotonicOffsetMs
  }

  record(event: string, size = 0): void {
    this.#trace.record(this.loop.nowMs, this, event, size)
  }

  at(atMs: number, event: () => void): void {
    if (!this.#isAlive) return
    this.loop.at(atMs, () => {
      if (this.cpu === undefined) this.#handle(event)
      else this.cpu.run(() => this.#handle(event))
    })
  }

  after(delayMs: number, event: () => void): void {
    this.at(this.loop.nowMs + delayMs, event)
  }

  /** Runs `work` in this process, and settles in the calling one. Rejects if this process exits first. */
  run<T>(work: () => T | Promise<T>): Promise<T> {
    const caller = currentProcess()
    return new Promise((resolve, reject) => {
      const exited = (): void => caller.after(0, () => reject(new Error(`${this.name} has exited`)))
      if (!this.#isAlive) exited()
      const stopListening = this.onExit(exited)
      this.after(0, () => {
        const result = Promise.resolve().then(work)
        const settle = (): void => {
          stopListening()
          caller.after(0, () => resolve(result))
        }
        result.then(settle, settle)
      })
    })
  }

  /** The listener runs in the process that caused the exit. Returns a function that removes it. */
  readonly onExit = (listener: (exit: ProcessExit) => void): (() => void) => {
    this.#exitListeners.add(listener)
    return () => void this.#exitListeners.delete(listener)
  }

  kill(): void {
    this.exit({})
  }

  exit(exit: ProcessExit): void {
    if (!this.#isAlive) return
    this.#isAlive = false
    this.#pausedEvents = undefined
    this.record('exits', exit.code)
    for (const listener of this.#exitListeners) listener(exit)
    this.#exitListeners.clear()
    this.locals.clear()
  }

  /** Makes work cost this many times the CPU time of a real core. With 0, it is free again. */
  limitCpu(slowdown: number): void {
    if (this.cpu !== undefined) this.cpu.slowdown = slowdown
    else if (slowdown > 0) this.cpu = new Cpu(this.loop, slowdown)
  }

  pause(): void {
    this.#pausedEvents ??= []
  }

  resume(): void {
    for (const event of this.#pausedEvents ?? []) this.after(0, event)
    this.#pausedEvents = undefined
  }

  #handle(event: () => void): void {
    if (!this.#isAlive) return
    if (this.#pausedEvents !== undefined) {
      this.#pausedEvents.push(event)
      return
    }
    enter(this)
    try {
      event()
    } catch (error) {
      this.exit({ code: 1, error: toError(error) })
    }
  }
}
