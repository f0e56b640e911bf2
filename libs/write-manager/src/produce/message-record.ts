import type { MessageInput } from '@sluice/contracts'
import {
  clockOffsetHeader,
  deadlineHeaders,
  dedupKeyHeader,
  jobOptionHeaders,
  type RecordData,
  type RecordHeader,
} from '@sluice/domain'
import type { PublishContext } from './part.js'

/** The maximum bytes that a record takes in a batch in addition to its key, value and headers. */
const RECORD_OVERHEAD_BYTES = 32
const HEADER_OVERHEAD_BYTES = 6

const NO_BYTES = Buffer.alloc(0)
const NO_HEADERS: readonly RecordHeader[] = []

/** Converts a client's message to the record that is stored. The clock offset applies only to the producer's timestamp. */
export function recordOf(
  message: MessageInput,
  { request: { clockOffsetMs }, now, jumpMs }: PublishContext,
): RecordData {
  const { expiry } = message
  const headers =
    expiry === undefined
      ? headersOf(message)
      : [...headersOf(message), ...deadlineHeaders(expiry, now, jumpMs > 0)]
  return {
    timestamp: message.timestamp ?? now,
    key: message.key === undefined ? null : bytesOf(message.key),
    value: message.value === null ? null : bytesOf(message.value),
    headers:
      message.timestamp === undefined || clockOffsetMs === undefined
        ? headers
        : [...headers, clockOffsetHeader(clockOffsetMs)],
  }
}

function headersOf({ headers, dedupKey, options }: MessageInput): readonly RecordHeader[] {
  const given =
    headers === undefined
      ? NO_HEADERS
      : Object.keys(headers).map((key) => ({ key, value: bytesOf(headers[key]!) }))
  const keyed = dedupKey === undefined ? given : [...given, dedupKeyHeader(dedupKey)]
  return options === undefined ? keyed : [...keyed, ...jobOptionHeaders(options)]
}

/** Returns an upper bound for the size of a record in a batch. */
export function sizeOfRecord(record: RecordData): number {
  let size = RECORD_OVERHEAD_BYTES + (record.key?.length ?? 0) + (record.value?.length ?? 0)
  // A UTF-16 code unit takes at most three bytes in UTF-8.
  for (const { key, value } of record.headers)
    size += HEADER_OVERHEAD_BYTES + key.length * 3 + (value?.length ?? 0)
  return size
}

export function bytesOf(value: string | Uint8Array): Uint8Array {
  if (value === '') return NO_BYTES
  return typeof value === 'string' ? Buffer.from(value) : value
}
