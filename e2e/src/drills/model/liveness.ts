import type { Attempt, History, Violation } from './history.js'
import { DELAY_MS_MAX, type Plan, WAIT_TICKS_MAX } from './plan.js'

type Ordering = Pick<Plan, 'order' | 'keyConcurrency'>

/** No eligible message waits for long while a handler of its group is free. */
export function* checkLiveness(history: History, ordering: Ordering): Iterable<Violation> {
  for (const attempt of history.attempts) {
    const since = eligibleSince(attempt, history, ordering)
    const until = Math.min(attempt.startedAt, history.firstFaultAt)
    const count = longestIdleRun(
      history.freeTicks.filter((at) => since < at && at < until),
      history,
    )
    if (count > WAIT_TICKS_MAX)
      yield {
        check: 'liveness',
        detail: `message ${attempt.id} waited ${count} ticks for attempt ${attempt.deliveryCount} while a handler was free`,
      }
  }
}

/** Returns the most ticks between two starts of attempts. Handlers that work through a backlog are free during each fetch. */
function longestIdleRun(ticks: readonly number[], { attempts }: History): number {
  const counts = new Map<Attempt | undefined, number>()
  for (const at of ticks) {
    const next = attempts.find(({ startedAt }) => startedAt > at)
    counts.set(next, (counts.get(next) ?? 0) + 1)
  }
  return Math.max(0, ...counts.values())
}

/** Returns a time from which any worker could certainly have started the attempt, or infinity if there is none. */
function eligibleSince(attempt: Attempt, history: History, { order, keyConcurrency }: Ordering): number {
  const { attempts, due, dueAt, deadLetters, starts } = history
  const message = due.get(attempt.id)
  // Only the member that owns a partition can handle its messages.
  if (message === undefined || order === 'partition') return Infinity
  // A member keeps its prefetch, because a released message would be redelivered out of timestamp order.
  if (order === 'time') return Infinity
  const hasLane = keyConcurrency !== undefined || (order === 'key' && message.key !== undefined)
  const isInLane = ({ id }: { readonly id: number }): boolean =>
    id === message.id || (hasLane && due.get(id)?.key === message.key)
  // The test cannot see when a dead letter or a deleted message stops blocking its key.
  if (hasLane && (deadLetters.some(isInLane) || (starts.get(message.partition) ?? 0) > 0)) return Infinity
  const ends = attempts
    .slice(0, attempts.indexOf(attempt))
    .filter(isInLane)
    .map(({ endedAt }) => endedAt + DELAY_MS_MAX)
  return Math.max(dueAt.get(message.id) ?? Infinity, ...ends)
}
