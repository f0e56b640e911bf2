import { printable } from '../../../terminal/printable.js'
import type { Place } from './message-sender.js'

/** Returns one line for each message: its job id, or `-` if the response has none. */
export function jobIdLines(places: readonly Place[]): string {
  return places.map((place) => printable(jobIdOf(place))).join('\n')
}

function jobIdOf({ partition, offset, timestamp, job_id = '-' }: Place): string {
  return timestamp === undefined ? job_id : `${partition}:${offset}:${timestamp}`
}
