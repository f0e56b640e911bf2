import { appendTimeOf, correctedTimeOf, decodeRecords, readDedupEntries } from '@sluice/domain'

/** The times of the messages of one batch. Milliseconds since 1970. */
interface BatchTimes {
  /** When it was appended, or arrived; 0 when neither is known. */
  readonly appendedAt: number
  /** Of each message, corrected by what its producer said of its clock. */
  readonly times: readonly number[]
  /** Of each message, bytes. */
  readonly sizes: readonly number[]
  /** Of each message. */
  readonly offsets: readonly number[]
}

/** Kept as long as the batch itself: a reader looks at the newest batches with every call. */
const known = new WeakMap<Uint8Array, BatchTimes>()

export function timesOfBatch(batch: Uint8Array): BatchTimes {
  const found = known.get(batch)
  if (found !== undefined) return found
  const records = decodeRecords(batch)
  const times = {
    appendedAt: appendTimeOf(batch) ?? readDedupEntries(batch).at(-1)?.at ?? 0,
    times: records.map((record) => Math.max(Math.round(correctedTimeOf(record)), 0)),
    sizes: records.map(({ key, value }) => (key?.length ?? 0) + (value?.length ?? 0)),
    offsets: records.map(({ offset }) => offset),
  }
  known.set(batch, times)
  return times
}

/** Of a message that was dated further ahead of its arrival than the window this is the end of that: else all others were late. */
export function boundedTime(time: number, appendedAt: number, windowMs: number): number {
  return appendedAt === 0 ? time : Math.min(time, appendedAt + windowMs)
}

/** The latest time of a message in a batch that is one of those. */
export function newestTime(batch: Uint8Array, windowMs: number, isOne: (offset: number) => boolean): number {
  const { times, offsets, appendedAt } = timesOfBatch(batch)
  let newest = 0
  for (const [i, time] of times.entries()) if (time > newest && isOne(offsets[i]!)) newest = time
  return boundedTime(newest, appendedAt, windowMs)
}
