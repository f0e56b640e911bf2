export { bytesText, durationText } from '@sluice/foundation'

/** Formats a count with its noun, such as `1 replica` or `3 replicas`. An irregular noun, or one with a verb, needs `plural`. */
export function counted(count: number, noun: string, plural = `${noun}s`): string {
  return `${count} ${count === 1 ? noun : plural}`
}
