/** Returns a signal that aborts on SIGINT or SIGTERM, so that a benchmark can stop its processes. */
export function interruptionSignal(): AbortSignal {
  const interruption = new AbortController()
  for (const name of ['SIGINT', 'SIGTERM'] as const)
    process.once(name, () => interruption.abort(new Error(`interrupted by ${name}`)))
  return interruption.signal
}
