import { invariant } from '@sluice/foundation'
import { Latencies, type PackedLatencies } from './latencies.js'

/** A target that commits commands in submission order. */
export interface LoadTarget {
  /** Submits a command, and returns its position, which increases by one with each command. */
  propose(command: Uint8Array): number
}

export interface LoadShape {
  /** Commands in flight per target. */
  readonly inFlight: number
  readonly payloadBytes: number
  /** Warm-up time for the JIT compiler and the disk, which is not measured. */
  readonly warmUpMs: number
  readonly measureMs: number
}

/** The commits during the measured period, in a form that can be sent between processes. */
export interface LoadReport {
  readonly commits: number
  readonly elapsedMs: number
  readonly latencies: PackedLatencies
  /** CPU time of this process during the period, in microseconds. */
  readonly cpuUs: number
}

export interface LoadEvents {
  onMeasuring(): void
  onMeasured(): void
  onFirstCommit?(): void
}

interface Client {
  readonly target: LoadTarget
  /** Submission time of each command in milliseconds, indexed by the low bits of its position. */
  readonly startedMs: Float64Array
  /** Position of this load's first command. Earlier commands are ignored. */
  firstPosition: number
}

/**
 * A closed-loop load generator in the leader's process. Each client has one command in flight, and submits the next one
 * right after the turn in which the previous one was applied.
 */
export class ClosedLoop {
  readonly #shape: LoadShape
  readonly #events: LoadEvents
  readonly #clients: Client[]
  readonly #latencies = new Latencies()
  readonly #done = Promise.withResolvers<LoadReport>()
  #ready: Client[] = []
  #isRefilling = false
  #hasCommitted = false
  #inFlight = 0
  #phase: 'idle' | 'warm-up' | 'measuring' | 'draining' | 'failed' = 'idle'
  #measuredFromMs = 0
  #cpuFrom: NodeJS.CpuUsage | undefined
  #report: LoadReport | undefined
  #sequence = 0

  constructor(targets: readonly LoadTarget[], shape: LoadShape, events: LoadEvents) {
    this.#shape = shape
    this.#events = events
    const slots = 2 ** Math.ceil(Math.log2(shape.inFlight + 1))
    this.#clients = targets.map((target) => ({
      target,
      startedMs: new Float64Array(slots),
      firstPosition: Number.POSITIVE_INFINITY,
    }))
  }

  /** Runs the load. Rejects if a target rejects a command. */
  run(): Promise<LoadReport> {
    this.#phase = 'warm-up'
    for (const client of this.#clients)
      for (let i = 0; i < this.#shape.inFlight; i++) this.#ready.push(client)
    this.#refillSoon()
    setTimeout(() => this.#startMeasuring(), this.#shape.warmUpMs)
    return this.#done.promise
  }

  /** Stops the load with an error, without waiting for the commands in flight. */
  fail(error: Error): void {
    this.#phase = 'failed'
    this.#done.reject(error)
  }

  /** @param number index of the target that committed the command at `position` */
  committed(number: number, position: number): void {
    const client = this.#clients[number]!
    if (this.#phase === 'failed' || position < client.firstPosition) return
    const startedMs = client.startedMs[position & (client.startedMs.length - 1)]!
    if (!this.#hasCommitted) {
      this.#hasCommitted = true
      this.#events.onFirstCommit?.()
    }
    if (this.#phase === 'measuring') this.#latencies.record(performance.now() - startedMs)
    this.#inFlight--
    if (this.#phase === 'draining') {
      if (this.#inFlight === 0) this.#finish()
      return
    }
    this.#ready.push(client)
    this.#refillSoon()
  }

  #refillSoon(): void {
    if (this.#isRefilling) return
    this.#isRefilling = true
    queueMicrotask(this.#refill)
  }

  readonly #refill = (): void => {
    this.#isRefilling = false
    if (this.#phase === 'draining' || this.#phase === 'failed') return
    const ready = this.#ready
    this.#ready = []
    const nowMs = performance.now()
    try {
      for (const client of ready) this.#give(client, nowMs)
    } catch (error) {
      this.fail(error instanceof Error ? error : new Error(String(error)))
    }
  }

  #give(client: Client, nowMs: number): void {
    const position = client.target.propose(this.#command())
    if (client.firstPosition === Number.POSITIVE_INFINITY) client.firstPosition = position
    client.startedMs[position & (client.startedMs.length - 1)] = nowMs
    this.#inFlight++
  }

  /** Allocates a new buffer for each command, as a real client would. */
  #command(): Uint8Array {
    const command = Buffer.allocUnsafe(this.#shape.payloadBytes)
    const sequence = this.#sequence++
    for (let i = 0; i < 4 && i < command.length; i++) command[i] = sequence >>> (8 * i)
    return command
  }

  #startMeasuring(): void {
    if (this.#phase !== 'warm-up') return
    this.#phase = 'measuring'
    this.#latencies.clear()
    this.#events.onMeasuring()
    this.#cpuFrom = process.cpuUsage()
    this.#measuredFromMs = performance.now()
    setTimeout(() => this.#stopMeasuring(), this.#shape.measureMs)
  }

  #stopMeasuring(): void {
    if (this.#phase !== 'measuring') return
    const elapsedMs = performance.now() - this.#measuredFromMs
    const { user, system } = process.cpuUsage(this.#cpuFrom)
    this.#phase = 'draining'
    this.#events.onMeasured()
    this.#report = {
      commits: this.#latencies.count,
      elapsedMs,
      latencies: this.#latencies.pack(),
      cpuUs: user + system,
    }
    // Drop the clients that were about to submit their next command.
    this.#ready = []
    if (this.#inFlight === 0) this.#finish()
  }

  #finish(): void {
    invariant(this.#report !== undefined, 'a load must be measured before it ends')
    this.#done.resolve(this.#report)
  }
}
