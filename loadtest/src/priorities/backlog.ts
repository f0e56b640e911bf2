import { SeededRandom } from '@sluice/foundation'
import { DeliveryCheck } from '../peers/client/delivery-check.js'
import type { Queue } from '../peers/client/driver.js'
import { Payloads } from '../peers/client/payloads.js'
import { LARGE_PREFETCH } from '../peers/workloads.js'

export const STALL_MS = 120_000
const JOBS_PER_INSERT = 5000
const payloads = new Payloads(1000)

/** Jobs of 1 kB with random priorities, each of which must run once. */
export class Backlog {
  readonly #priorities: Int32Array
  readonly #check: DeliveryCheck
  #runCount = 0

  /** @param distinctCount the priorities range from 1 to this number; with 0, the jobs have none */
  constructor(jobs: number, distinctCount: number) {
    const random = new SeededRandom(jobs)
    this.#priorities = Int32Array.from({ length: jobs }, () =>
      distinctCount === 0 ? 0 : 1 + random.below(distinctCount),
    )
    this.#check = new DeliveryCheck(payloads, jobs)
  }

  get runCount(): number {
    return this.#runCount
  }

  readonly handle = (body: string): void => {
    this.#runCount++
    this.#check.handle(body)
  }

  async publishTo(queue: Queue): Promise<void> {
    for (let from = 0; from < this.#priorities.length; from += JOBS_PER_INSERT) {
      const priorities = this.#priorities.subarray(from, from + JOBS_PER_INSERT)
      await queue.insertPrioritised!(
        Array.from(priorities, (priority, i) => ({ body: payloads.bodyOf(from + i), priority })),
      )
    }
    await queue.untilFlushed?.(this.#priorities.length)
  }

  /** Runs the remaining jobs, and returns the seconds until the last acknowledgement. @throws Error unless each job ran once */
  async drain(queue: Queue, afterJob?: () => void): Promise<number> {
    const startedAt = performance.now()
    const worker = await queue.startWorker({
      handle: (body) => {
        this.handle(body)
        afterJob?.()
      },
      onError: this.#check.onError,
      prefetch: LARGE_PREFETCH,
      order: 'any',
    })
    await this.#check.untilHandled(STALL_MS).finally(() => worker.stop())
    this.#check.throwIfFailed()
    if (this.#runCount !== this.#priorities.length)
      throw new Error(`${this.#priorities.length} jobs ran ${this.#runCount} times`)
    return (performance.now() - startedAt) / 1000
  }

  prioritiesInRunOrder(): Int32Array {
    const { handledAt } = this.#check
    return this.#priorities
      .map((_, job) => job)
      .sort((a, b) => handledAt[a]! - handledAt[b]!)
      .map((job) => this.#priorities[job]!)
  }
}
