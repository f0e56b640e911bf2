import { nextTurn } from '@sluice/foundation'

/**
 * Limits the work that concurrent callers start in one turn of the event loop. Hundreds of busy clients would otherwise
 * delay Raft's heartbeats until the broker loses its leaderships. It serves the requests that producing and fetching
 * wait for. Work that can wait is a `Task`.
 */
export class TurnBudget {
  readonly #costMax: number
  #spent = 0
  #renewed: Promise<void> | undefined

  constructor(costMax: number) {
    this.#costMax = costMax
  }

  /** Resolves in the first turn whose budget is not used up. Waiting callers proceed in order. */
  async spend(cost: number): Promise<void> {
    while (this.#spent >= this.#costMax) await this.#renewed
    this.#spent += cost
    this.#renewed ??= nextTurn().then(() => {
      this.#spent = 0
      this.#renewed = undefined
    })
  }
}
