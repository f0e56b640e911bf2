import type { Notes } from './notes.js'
import type { SharedQueue } from './shared-queue.js'

export function perSecond({ max, duration }: { readonly max: number; readonly duration: number }): number {
  if (!(max > 0 && duration > 0))
    throw new RangeError(`A rate limit needs a positive max and duration, not ${max} and ${duration}.`)
  return (max * 1000) / duration
}

/** Returns the rate of `setGlobalRateLimit()`, which overrides a worker's `limiter`. */
export function globalRateOf(notes: Notes): number | undefined {
  const [max, duration] = [Number(notes.get('meta', 'max')), Number(notes.get('meta', 'duration'))]
  return max > 0 && duration > 0 ? perSecond({ max, duration }) : undefined
}

/**
 * Returns the remaining milliseconds of the delay that was passed to `rateLimit()`, or 0 if no such delay is in effect.
 */
export function limitedMsOf(notes: Notes): number {
  return Math.max((notes.get('time', 'limitedUntil') ?? 0) - Date.now(), 0)
}

/**
 * Applies a worker's `limiter` to the group if it differs from the recorded rate. A worker without a `limiter` therefore
 * removes the limit of an earlier worker, but not that of an operator.
 */
export async function recordLimiter({ notes, native }: SharedQueue, rate: number): Promise<void> {
  await notes.refresh()
  if (rate === (notes.get('rate', 'limiter') ?? 0)) return
  await native.create({ rateLimit: globalRateOf(notes) ?? rate })
  await notes.set('rate', 'limiter', rate)
}
