/**
 * Calls `listener` when the signal aborts, and returns a function that removes the listener. Any number of callers may
 * share a signal without a leak, whereas `AbortSignal.any()` retains memory for as long as the signal lives.
 */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal === undefined) return () => undefined
  signal.addEventListener('abort', listener, { once: true })
  return () => signal.removeEventListener('abort', listener)
}
