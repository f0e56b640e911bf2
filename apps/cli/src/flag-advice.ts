import { retryAdvice } from './retry-advice.js'

const REMOVED_FLAGS = new Map([
  ['deliveries-max', 'Use --max-deliveries instead'],
  ['retention-by-key', 'Use --compacted or --no-compacted instead'],
  ['by-size', 'Omit it, because a rebalance now always limits its moves by their size'],
])

/** Returns a line to append to Commander's error for an unknown flag, or an empty string. */
export function unknownFlagAdvice(error: string): string {
  const name = /unknown option '--([\w-]+)/.exec(error)?.[1] ?? ''
  const advice = REMOVED_FLAGS.get(name) ?? retryAdvice(name)
  return advice === undefined ? '' : `${advice}\n`
}
