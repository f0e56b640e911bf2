import type { Sluice } from '@sluice/client'
import { delay, messageOf } from '@sluice/foundation'

const LANES = 4
const PAUSE_MS = 100

/** Publishes to every partition of a topic in turn, and later checks that the acknowledged messages are stored. */
export class Publisher {
  readonly latenciesMs: number[] = []
  readonly #sluice: Sluice
  readonly #topic: string
  readonly #acknowledged = new Set<string>()
  readonly #faults: string[] = []
  readonly #lanes: readonly Promise<void>[]
  #count = 0
  #isStopped = false

  constructor(sluice: Sluice, topic: string) {
    this.#sluice = sluice
    this.#topic = topic
    this.#lanes = Array.from({ length: LANES }, () => this.#publish())
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.all(this.#lanes)
  }

  /** Returns the failed publishes and the lost messages. Call it after `stop`. */
  async faults(): Promise<readonly string[]> {
    const missing = new Set(this.#acknowledged)
    for await (const { text } of this.#sluice.subscribe(this.#topic, { follow: false })) missing.delete(text)
    return [...this.#faults, ...Array.from(missing, (value) => `the acknowledged ${value} is lost`)]
  }

  async #publish(): Promise<void> {
    while (!this.#isStopped) {
      const value = `message ${this.#count++}`
      const startedMs = performance.now()
      try {
        await this.#sluice.publish(this.#topic, value, { key: value })
        this.#acknowledged.add(value)
        this.latenciesMs.push(performance.now() - startedMs)
      } catch (error) {
        this.#faults.push(`the publish of ${value} failed: ${messageOf(error)}`)
      }
      await delay(PAUSE_MS)
    }
  }
}
