import { retryAdvice } from './retry-advice.js'

const RENAMED_FLAGS = new Map([
  ['deliveries-max', '--max-deliveries'],
  ['retention-by-key', '--compacted or --no-compacted'],
])

/** Returns a line to append to Commander's error for an unknown flag, or an empty string. */
export function unknownFlagAdvice(error: string): string {
  const name = /unknown option '--([\w-]+)/.exec(error)?.[1] ?? ''
  const renamed = RENAMED_FLAGS.get(name)
  const advice = renamed === undefined ? retryAdvice(name) : `Use ${renamed} instead`
  return advice === undefined ? '' : `${advice}\n`
}
