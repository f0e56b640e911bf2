import { delay } from './delay.js'

/** Resolves when all promises have settled, or after `timeoutMs` at the latest. */
export async function endedWithin(promises: Iterable<Promise<unknown>>, timeoutMs: number): Promise<void> {
  const over = new AbortController()
  await Promise.race([Promise.allSettled(promises), delay(timeoutMs, over.signal).catch(() => undefined)])
  over.abort()
}
