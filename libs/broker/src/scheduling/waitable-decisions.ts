import { Task } from '@sluice/foundation'
import type { RunDecision, ScheduleDecision } from './schedule-decision.js'
import { DecisionBatcher } from './decision-batcher.js'

/** The steps of one page of the index, for the scheduler of waitable work. */
const PAGE_STEPS = 1000

/** Queues decisions that share nothing and can wait, such as the pages of lists. Each waits for its slice before it takes the lock. */
export class WaitableDecisions {
  readonly #decisions: DecisionBatcher<(decision: ScheduleDecision) => Promise<void>, undefined>

  constructor(name: string, owner: string, runDecision: RunDecision) {
    this.#decisions = new DecisionBatcher(
      async (decide) => {
        const task = new Task(name, { owner })
        if (task.isDue(PAGE_STEPS)) await task.yield()
        return runDecision(decide)
      },
      async (decision, [decide]) => {
        await decide!(decision)
        return [undefined]
      },
      1,
    )
  }

  /** @throws what `DecisionBatcher.add` throws */
  async run<T>(decide: (decision: ScheduleDecision) => Promise<T>, signal?: AbortSignal): Promise<T> {
    let result: T
    await this.#decisions.add(async (decision) => void (result = await decide(decision)), signal)
    return result!
  }
}
