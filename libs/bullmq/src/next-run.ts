import { setImmediate as nextTurn } from 'node:timers/promises'
import { Sequence } from './sequence.js'

/** Returns a function whose concurrent callers share one run of `task`, which begins after their calls. Runs never overlap. */
export function nextRunOf<Result>(task: () => Promise<Result>): () => Promise<Result> {
  const runs = new Sequence()
  let next: Promise<Result> | undefined
  return () =>
    (next ??= runs.run(async () => {
      await nextTurn()
      next = undefined
      return task()
    }))
}
