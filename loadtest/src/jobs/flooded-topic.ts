import { EventEmitter, once } from 'node:events'
import type { Sluice } from '@sluice/client'
import { type Closers, median } from '@sluice/foundation'
import type { Payloads } from '../peers/client/payloads.js'
import { sized } from '../smoke.js'

const TENANTS = sized(10_000, 100)
const FLOODER = 'flooder'
const CONCURRENCY = 4
const SAMPLES = sized(200, 10)

export function tenantOf(sequence: number): string {
  return `tenant-${sequence % TENANTS}`
}

/** A fair group whose handlers are all occupied by the jobs of one tenant, until a measurement frees one. */
export class FloodedTopic {
  /** The flood's jobs that started while another tenant's job was waiting. */
  overtakenCount = 0
  readonly #sluice: Sluice
  readonly #name: string
  readonly #payloads: Payloads
  readonly #signal: AbortSignal
  readonly #events = new EventEmitter()
  /** Each function finishes a running job of the flood. */
  readonly #running: (() => void)[] = []
  #isFlooded = false
  #servedCount = 0

  constructor(sluice: Sluice, name: string, payloads: Payloads, signal: AbortSignal) {
    this.#sluice = sluice
    this.#name = name
    this.#payloads = payloads
    this.#signal = signal
  }

  /** Starts the worker, and runs one job of every tenant. */
  async start(closers: Closers): Promise<void> {
    await this.#sluice.createTopic(this.#name, { growth: 'off' })
    const stop = new AbortController()
    const options = { order: 'fair', concurrency: CONCURRENCY, signal: stop.signal } as const
    const stopped = this.#sluice.work(this.#name, options, ({ key }) => this.#handle(key === FLOODER))
    stopped.catch((error: unknown) => this.#events.emit('error', error))
    closers.add('a worker', () => {
      stop.abort()
      for (const finish of this.#running) finish()
      return stopped
    })
    await this.#publish(TENANTS, tenantOf)
    while (this.#servedCount < TENANTS) await this.#nextStart()
  }

  flood(count: number): Promise<void> {
    this.#isFlooded = true
    return this.#publish(count, () => FLOODER)
  }

  /** Returns the median milliseconds until a job starts: from its publish, or in a flood from when a handler is free. */
  async measure(): Promise<number> {
    const latencies: number[] = []
    while (latencies.length < SAMPLES)
      latencies.push(await (this.#isFlooded ? this.#sampleFlooded() : this.#sampleEmpty()))
    return median(latencies)
  }

  async #sampleEmpty(): Promise<number> {
    const publishedMs = performance.now()
    const [startedMs] = await Promise.all([
      this.#nextStart().then(() => performance.now()),
      this.#publishOne(),
    ])
    return startedMs - publishedMs
  }

  async #sampleFlooded(): Promise<number> {
    while (this.#running.length < CONCURRENCY) await this.#nextStart()
    const servedBefore = this.#servedCount
    await this.#publishOne()
    const freedMs = performance.now()
    for (; ; this.overtakenCount++) {
      this.#running.shift()!()
      await this.#nextStart()
      if (this.#servedCount > servedBefore) return performance.now() - freedMs
    }
  }

  #handle(isFlood: boolean): Promise<void> {
    this.#events.emit('start')
    if (isFlood) return new Promise((finish) => this.#running.push(finish))
    this.#servedCount++
    return Promise.resolve()
  }

  #nextStart(): Promise<unknown> {
    return once(this.#events, 'start', { signal: this.#signal })
  }

  #publishOne(): Promise<unknown> {
    const sequence = this.#servedCount
    return this.#sluice.publish(this.#name, this.#payloads.bodyOf(sequence), { key: tenantOf(sequence) })
  }

  async #publish(count: number, keyOf: (sequence: number) => string): Promise<void> {
    const [payloads, signal] = [this.#payloads, this.#signal]
    function* jobs(): Generator<{ readonly key: string; readonly value: string }> {
      for (let i = 0; i < count && !signal.aborted; i++) yield { key: keyOf(i), value: payloads.bodyOf(i) }
    }
    await this.#sluice.publishAll(this.#name, jobs())
  }
}
