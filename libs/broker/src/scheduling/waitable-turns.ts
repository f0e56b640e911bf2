import { Task } from '@sluice/foundation'
import type { RunTurn, ScheduleTurn } from './schedule-turn.js'
import { TurnBatcher } from './turn-batcher.js'

/** The steps of one page of the index, for the scheduler of waitable work. */
const PAGE_STEPS = 1000

/** Queues turns that share nothing and can wait, such as the pages of lists. Each waits for its slice before it takes the turn. */
export class WaitableTurns {
  readonly #turns: TurnBatcher<(turn: ScheduleTurn) => Promise<void>, undefined>

  constructor(name: string, owner: string, runTurn: RunTurn) {
    this.#turns = new TurnBatcher(
      async (decide) => {
        const task = new Task(name, { owner })
        if (task.isDue(PAGE_STEPS)) await task.yield()
        return runTurn(decide)
      },
      async (turn, [decide]) => {
        await decide!(turn)
        return [undefined]
      },
      1,
    )
  }

  /** @throws what `TurnBatcher.add` throws */
  async run<T>(decide: (turn: ScheduleTurn) => Promise<T>, signal?: AbortSignal): Promise<T> {
    let result: T
    await this.#turns.add(async (turn) => void (result = await decide(turn)), signal)
    return result!
  }
}
