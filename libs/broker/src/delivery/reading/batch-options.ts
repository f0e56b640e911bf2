import {
  endOffsetOfBatch,
  findHeaders,
  ORIGIN_HEADER,
  PRIORITY_HEADER,
  RETRY_HEADER,
  type RetryOptions,
} from '@sluice/domain'
import type { MessageRange } from './gaps.js'

/** One option of a batch's messages, by offset. It is `undefined` if none of them has the option. */
type ByOffset = ReadonlyMap<number, number | undefined> | undefined

/** The largest batch that is searched again on every call, which costs less than caching the result. */
const SEARCHED_BYTES_MAX = 2048

export const prioritiesIn = cached((batch) => findHeaders(batch, PRIORITY_HEADER, Number))
export const deliveryLimitsIn = cached(findDeliveryLimits)

/**
 * Returns a function that looks up an option of the range's messages, or `undefined` if no batch has the option. Call the
 * function with ascending offsets.
 */
export function optionsOf(
  { batches }: MessageRange,
  read: (batch: Uint8Array) => ByOffset,
): ((offset: number) => number | undefined) | undefined {
  if (!batches.some((batch) => read(batch) !== undefined)) return undefined
  let [place, end] = [0, 0]
  let values: ByOffset
  return (offset) => {
    for (; offset >= end; place++) [end, values] = [endOffsetOfBatch(batches[place]!), read(batches[place]!)]
    return values?.get(offset)
  }
}

/** Returns the messages' own delivery limits. Like `retryOptionsOf`, it ignores the header of a dead letter. */
function findDeliveryLimits(batch: Uint8Array): ByOffset {
  const limits = findHeaders(batch, RETRY_HEADER, parseDeliveryLimit)
  if (limits === undefined) return undefined
  const origins = findHeaders(batch, ORIGIN_HEADER, String)
  if (origins === undefined) return limits
  return new Map([...limits].filter(([offset]) => (origins.get(offset) ?? '') === ''))
}

function parseDeliveryLimit(text: string): number | undefined {
  return (JSON.parse(text) as RetryOptions).deliveriesMax
}

function cached(find: (batch: Uint8Array) => ByOffset): (batch: Uint8Array) => ByOffset {
  const known = new WeakMap<Uint8Array, ByOffset>()
  return (batch) => {
    if (batch.length <= SEARCHED_BYTES_MAX) return find(batch)
    if (!known.has(batch)) known.set(batch, find(batch))
    return known.get(batch)
  }
}
