import { InvalidArgumentError } from 'commander'
import { WORK_NAMES } from './work-names.js'

/** Parses a list such as `raft,produce`. */
export function parseWorks(text: string): readonly string[] {
  const names = text.split(',').map((name) => name.trim())
  const unknown = names.find((name) => !WORK_NAMES.includes(name))
  if (unknown !== undefined)
    throw new InvalidArgumentError(
      `Unknown workload ${JSON.stringify(unknown)}. The workloads are ${WORK_NAMES.join(', ')}.`,
    )
  return names
}

/** Parses a number of seconds, which may be fractional. */
export function parseShortSeconds(text: string): number {
  const seconds = Number(text)
  if (text.trim() === '' || !(seconds >= 0.1 && seconds <= 600))
    throw new InvalidArgumentError('Expected a number from 0.1 to 600.')
  return seconds
}
