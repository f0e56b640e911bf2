import { nextTurn } from '../clock.js'
import { Fifo } from './rotation.js'

/**
 * Limits the work that concurrent callers start in one turn of the event loop. Large or numerous requests would otherwise
 * delay Raft's heartbeats and the health checks. It serves publishing and delivery, so it leaves no gaps. Work that can
 * wait is a `Task`.
 */
export class TurnBudget {
  readonly #costMax: number
  readonly #freeCostMax: number
  readonly #waiting = new Fifo<{ readonly cost: number; readonly resume: () => void }>()
  #spent = 0
  #isRenewing = false

  /** @param freeCostMax smaller work is not counted, but does not overtake the callers that are waiting */
  constructor(costMax: number, freeCostMax = 0) {
    this.#costMax = costMax
    this.#freeCostMax = freeCostMax
  }

  /** Returns a promise if the work must wait for a later turn. Waiting callers proceed in order. */
  spend(cost: number): Promise<void> | undefined {
    const isFree = cost <= this.#freeCostMax
    // Callers wait only while the budget is being renewed.
    if (isFree && !this.#isRenewing) return undefined
    if (this.#waiting.size > 0 || (!isFree && this.#spent >= this.#costMax))
      return new Promise((resume) => this.#waiting.push({ cost, resume }))
    if (!isFree) this.#count(cost)
    return undefined
  }

  #count(cost: number): void {
    this.#spent += cost
    if (!this.#isRenewing) void nextTurn().then(this.#renew)
    this.#isRenewing = true
  }

  readonly #renew = (): void => {
    this.#spent = 0
    this.#isRenewing = false
    while (this.#waiting.size > 0 && this.#spent < this.#costMax) {
      const { cost, resume } = this.#waiting.shift()!
      this.#count(cost)
      resume()
    }
  }
}
