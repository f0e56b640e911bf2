import { appendTimeOf, correctedTimeOf, decodeRecords, joinedPartsOf, readDedupEntries } from '@sluice/domain'

/** The timestamps of one batch's messages, in milliseconds since the epoch. */
interface BatchTimes {
  /** Each message's append time, or else its arrival time at the write manager, or 0 if neither is known. */
  readonly appendTimes: readonly number[]
  /** Each message's timestamp, corrected for the clock offset that its producer reported. */
  readonly times: readonly number[]
  /** The size of each message's key and value, in bytes. */
  readonly sizes: readonly number[]
  readonly offsets: readonly number[]
}

/** Caches each batch's times, because every timestamp-ordered consume request scans the newest batches. */
const known = new WeakMap<Uint8Array, BatchTimes>()

export function timesOfBatch(batch: Uint8Array): BatchTimes {
  const found = known.get(batch)
  if (found !== undefined) return found
  const records = decodeRecords(batch)
  const times = {
    appendTimes: appendTimesOf(batch, records.length),
    times: records.map((record) => Math.max(Math.round(correctedTimeOf(record)), 0)),
    sizes: records.map(({ key, value }) => (key?.length ?? 0) + (value?.length ?? 0)),
    offsets: records.map(({ offset }) => offset),
  }
  known.set(batch, times)
  return times
}

function appendTimesOf(batch: Uint8Array, count: number): readonly number[] {
  const parts = joinedPartsOf(batch)
  if (parts === undefined)
    return new Array<number>(count).fill(appendTimeOf(batch) ?? readDedupEntries(batch).at(-1)?.at ?? 0)
  return parts.flatMap((part) =>
    new Array<number>(part.lastOffset + 1 - part.baseOffset).fill(part.appendedAt),
  )
}

/**
 * Caps a message's timestamp at its append time plus the consumer's reordering window. Otherwise one future-dated
 * message would make all later messages count as late.
 */
export function boundedTime(time: number, appendedAt: number, windowMs: number): number {
  return appendedAt === 0 ? time : Math.min(time, appendedAt + windowMs)
}

export function newestTime(batch: Uint8Array, windowMs: number, isOne: (offset: number) => boolean): number {
  const { times, offsets, appendTimes } = timesOfBatch(batch)
  let newest = 0
  for (const [i, time] of times.entries())
    if (time > newest && isOne(offsets[i]!))
      newest = Math.max(newest, boundedTime(time, appendTimes[i]!, windowMs))
  return newest
}
