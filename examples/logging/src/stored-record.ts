import type { Message } from '@sluice/client'
import { parseLevel } from './level.js'
import type { LogRecord } from './record.js'

const decoder = new TextDecoder()

/** Converts a message to a record. Defaults cover messages from other producers, such as `sluice produce`. */
export function recordOf({ partition, offset, timestamp, bytes, headers }: Message): LogRecord {
  const { id = `${partition}/${offset}`, level, service = '', node, clock_offset_ms: offsetMs } = headers
  return {
    id,
    timestamp,
    level: parseLevel(level) ?? 'info',
    service,
    message: decoder.decode(bytes),
    node: Number(node ?? 0),
    clock_offset_ms: Number(offsetMs ?? 0),
  }
}
