import { setImmediate as nextTurn } from 'node:timers/promises'

/** Returns a function whose concurrent callers share one run of `task`, which begins after their calls. Runs never overlap. */
export function nextRunOf<Result>(task: () => Promise<Result>): () => Promise<Result> {
  let previous: Promise<unknown> = Promise.resolve()
  let next: Promise<Result> | undefined
  const run = async (): Promise<Result> => {
    await previous
    await nextTurn()
    previous = next!.catch(() => undefined)
    next = undefined
    return task()
  }
  return () => (next ??= run())
}
