interface Watch {
  readonly callbacks: Set<() => void>
  readonly listener: () => void
}

const watches = new WeakMap<AbortSignal, Watch>()

/**
 * Calls back when a signal aborts, or at once if it has. All callbacks share one listener, because Node warns of more than ten,
 * and many workers may share a signal.
 * @returns a function that removes the callback
 */
export function onAbort(signal: AbortSignal, callback: () => void): () => void {
  const { callbacks, listener } = watches.get(signal) ?? watch(signal)
  callbacks.add(callback)
  if (signal.aborted) callback()
  return () => {
    if (!callbacks.delete(callback) || callbacks.size > 0) return
    signal.removeEventListener('abort', listener)
    watches.delete(signal)
  }
}

/**
 * Like `onAbort`, for a signal of the library that has not aborted. The listener stays, so that the next request need not
 * add it again.
 */
export function onOwnAbort(signal: AbortSignal, callback: () => void): () => void {
  const { callbacks } = watches.get(signal) ?? watch(signal)
  callbacks.add(callback)
  return () => void callbacks.delete(callback)
}

function watch(signal: AbortSignal): Watch {
  const callbacks = new Set<() => void>()
  const listener = (): void => {
    for (const callback of callbacks) callback()
  }
  signal.addEventListener('abort', listener)
  watches.set(signal, { callbacks, listener })
  return { callbacks, listener }
}
