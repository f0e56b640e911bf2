import { printable } from '../../../terminal/printable.js'
import type { NumberedMessage, Place } from './message-sender.js'

/** Returns one line for each message: its job id, or `-` for a delayed message without a dedup key, which has none. */
export function jobIdLines(messages: readonly NumberedMessage[], places: readonly Place[]): string {
  return places.map((place, i) => printable(jobIdOf(messages[i]!, place))).join('\n')
}

function jobIdOf({ fields }: NumberedMessage, { partition, offset, timestamp }: Place): string {
  if (timestamp !== undefined) return `${partition}:${offset}:${timestamp}`
  return fields.dedup_key === undefined ? '-' : `key:${fields.dedup_key}`
}
