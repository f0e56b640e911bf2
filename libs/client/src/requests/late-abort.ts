/**
 * Calls `run` with a signal that aborts `graceMs` after `signal` does. The delay lets a cancelled request receive its
 * response, so that the caller can undo the request.
 * @throws the abort reason of `signal`, if it has already aborted
 */
export async function withLateAbort<T>(
  signal: AbortSignal,
  graceMs: number,
  run: (late: AbortSignal) => Promise<T>,
): Promise<T> {
  signal.throwIfAborted()
  const late = new AbortController()
  let timer: NodeJS.Timeout | undefined
  const begin = (): void => {
    timer = setTimeout(() => late.abort(signal.reason), graceMs)
  }
  signal.addEventListener('abort', begin, { once: true })
  try {
    return await run(late.signal)
  } finally {
    signal.removeEventListener('abort', begin)
    clearTimeout(timer)
  }
}
