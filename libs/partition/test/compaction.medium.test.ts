import { describe, expect, test } from '@jest/globals'
import {
  decodeRecords,
  encodeRecordBatch,
  readBatchHeader,
  stampBatch,
  toOffset,
  verifyRecordBatch,
  withAppendTime,
  withDedupEntries,
  logEpochOf,
  sliceBatch,
  stampAppendTime,
} from '@sluice/domain'
import { runAtOnce } from '@sluice/foundation/testing'
import { arrivalOf, BatchCompactor, NewestOfKeys } from '@sluice/partition'
import * as fc from 'fast-check'

interface Message {
  readonly key: string | null
  readonly value: string
}

interface Kept extends Message {
  readonly offset: number
}

const APPENDED_MS = 1_700_000_000_000

function batchAt(baseOffset: number, messages: readonly (Message & { readonly timestamp?: number })[]) {
  const records = messages.map(({ key, value, timestamp }, i) => ({
    timestamp: timestamp ?? 1000 + baseOffset + i,
    key: key === null ? null : Buffer.from(key),
    value: Buffer.from(value),
    headers: [{ key: 'of', value: Buffer.from(value) }],
  }))
  const call = { id: 'ab'.repeat(16), at: 5, first: 0, count: records.length }
  const bytes = encodeRecordBatch({ records: withDedupEntries(withAppendTime(records), [call]) })
  stampBatch(bytes, toOffset(baseOffset), 1)
  stampAppendTime(bytes, APPENDED_MS + baseOffset)
  return bytes
}

/** A log that successive leaders compact. */
class Log {
  batches: Uint8Array[] = []

  get end(): number {
    const last = this.batches.at(-1)
    return last === undefined ? 0 : endOf(last)
  }

  get messages(): readonly Kept[] {
    const text = (bytes: Uint8Array | null): string => Buffer.from(bytes ?? []).toString()
    return this.batches.flatMap((bytes) =>
      decodeRecords(bytes).map(({ offset, key, value }) => ({
        offset,
        value: text(value),
        key: key === null ? null : text(key),
      })),
    )
  }

  append(messages: readonly Message[]): void {
    this.batches.push(batchAt(this.end, messages))
  }

  /** One round over all batches before `end`. @param madeMax ends early, as when the leader dies */
  compact({ end = this.end, keysMax = 100, madeMax = Infinity } = {}): void {
    const newest = new NewestOfKeys(keysMax)
    for (const { offset, key } of this.messages)
      if (offset < end && key !== null && !newest.isFull) newest.add(Buffer.from(key), offset)
    const compactor = new BatchCompactor(newest)
    const made = this.batches
      .filter((bytes) => endOf(bytes) <= end)
      .map((bytes) => runAtOnce(compactor.add(bytes)))
      .concat(compactor.finish())
      .filter((batch) => batch !== undefined)
    for (const batch of made.slice(0, madeMax)) this.#replace(batch)
  }

  #replace(batch: Uint8Array): void {
    const { baseOffset } = readBatchHeader(batch)
    const isReplaced = (one: Uint8Array): boolean =>
      readBatchHeader(one).baseOffset >= baseOffset && endOf(one) <= endOf(batch)
    const first = this.batches.findIndex(isReplaced)
    this.batches.splice(first, this.batches.filter(isReplaced).length, batch)
  }
}

function endOf(bytes: Uint8Array): number {
  const { baseOffset, lastOffsetDelta } = readBatchHeader(bytes)
  return baseOffset + lastOffsetDelta + 1
}

const messageArbitrary = fc.record({
  key: fc.option(
    fc.constantFrom(
      'a',
      'b',
      'c',
      'a key of more than thirty-two bytes',
      'another key of more than 32 bytes',
    ),
  ),
  value: fc.constantFrom('', '1', '2', '3'.repeat(100 * 1024)),
})
const stepArbitrary = fc.oneof(
  { weight: 3, arbitrary: fc.array(messageArbitrary, { minLength: 1, maxLength: 6 }) },
  {
    weight: 1,
    arbitrary: fc.record({
      end: fc.integer({ min: 0, max: 60 }),
      keysMax: fc.integer({ min: 1, max: 6 }),
      madeMax: fc.integer({ min: 0, max: 3 }),
    }),
  },
)

test('a null value replaces the older messages of its key and stays null, even in a very large batch', () => {
  const record = { timestamp: -1, key: null, value: null, headers: [] }
  const key = Buffer.from('a')
  const unkeyed = Array.from({ length: 150_000 }, () => record)
  const records = [{ ...record, key, value: Buffer.alloc(1024 * 1024) }, { ...record, key }, ...unkeyed]
  const newest = new NewestOfKeys(1)
  newest.add(key, 1)
  const compactor = new BatchCompactor(newest)
  runAtOnce(compactor.add(encodeRecordBatch({ records })))
  const kept = decodeRecords(compactor.finish()!)
  expect(kept.length).toBe(unkeyed.length + 1)
  expect(kept[0]).toMatchObject({ offset: 1, timestamp: -1, value: null })
})

test('a deleted value in a batch that cannot be encoded again is reported, so that its tombstone stays', () => {
  const newest = new NewestOfKeys(1)
  newest.add(Buffer.from('a'), 9)
  const compactor = new BatchCompactor(newest, { newest, isExpired: () => false, stepMs: 1 })
  const messages = [0, 1, 2 ** 51].map((timestamp, i) => ({ key: 'abc'.charAt(i), value: '1', timestamp }))
  runAtOnce(compactor.add(batchAt(4, messages)))
  expect(compactor.finish()).toBeUndefined()
  expect(compactor.report.blockedFrom).toBe(4)
})

test('whatever is written, and whenever it is compacted, the newest message of every key stays where it is', async () => {
  await fc.assert(
    fc.property(fc.array(stepArbitrary, { maxLength: 30 }), (steps) => {
      const log = new Log()
      const written: Kept[] = []
      for (const step of steps) {
        if (Array.isArray(step)) {
          written.push(...step.map((message, i) => ({ ...message, offset: log.end + i })))
          log.append(step)
        } else log.compact(step)
        const kept = log.messages
        // Nothing is invented, and the order holds.
        expect(kept).toEqual(written.filter(({ offset }) => kept.some((one) => one.offset === offset)))
        const newest = new Map(written.map((message) => [message.key, message]))
        for (const message of newest.values()) expect(kept).toContainEqual(message)
        for (const message of written) if (message.key === null) expect(kept).toContainEqual(message)
        checkPlaces(log, written.length)
      }
    }),
    { numRuns: 300 },
  )
})

/** Batches follow one another, whole and with sound checksums, from the first offset to the last. */
function checkPlaces(log: Log, end: number): void {
  let next = 0
  for (const bytes of log.batches) {
    expect(verifyRecordBatch(bytes).baseOffset).toBe(next)
    next = endOf(bytes)
  }
  expect(next).toBe(end)
}

describe('a whole round', () => {
  test('leaves one message of each key in one batch, and finds nothing more to do', () => {
    const log = new Log()
    for (let i = 0; i < 50; i++) log.append([{ key: i % 2 === 0 ? 'a' : 'b', value: String(i) }])
    log.compact()
    expect(log.messages).toEqual([
      { offset: 48, key: 'a', value: '48' },
      { offset: 49, key: 'b', value: '49' },
    ])
    expect(log.batches).toHaveLength(1)
    const before = log.batches
    log.compact()
    expect(log.batches).toEqual(before)
  })

  test('skips batches that would hardly shrink', () => {
    const log = new Log()
    const value = 'v'.repeat(1000)
    for (let i = 0; i < 20; i++) log.append([{ key: String(i), value }])
    log.append([{ key: '0', value }])
    const before = log.batches
    log.compact()
    expect(log.batches).toEqual(before)
  })

  test('keeps the arrival times and the metadata of producers', () => {
    const log = new Log()
    for (let i = 0; i < 10; i++) log.append([{ key: 'a', value: String(i) }])
    log.compact({ end: 9 })
    expect(log.batches.map(arrivalOf)).toEqual([APPENDED_MS + 8, APPENDED_MS + 9])
    const [record] = decodeRecords(log.batches[0]!)
    expect(record).toMatchObject({ offset: 8, timestamp: 1008 })
    expect(record?.headers[0]).toEqual({ key: 'of', value: Buffer.from('8') })
    log.compact()
    expect(log.messages).toHaveLength(1)
  })

  test('does not merge batches whose timestamps are too far apart', () => {
    const timestamps = [0, 2 ** 51, -(2 ** 51), 5]
    const compactor = new BatchCompactor(new NewestOfKeys(10))
    const made = timestamps.map((timestamp, i) =>
      runAtOnce(compactor.add(batchAt(i, [{ key: 'a', value: String(i), timestamp }]))),
    )
    expect([...made, compactor.finish()]).toEqual(timestamps.map(() => undefined).concat(undefined))
    const far = batchAt(0, [
      { key: 'a', value: '', timestamp: 0 },
      { key: 'b', value: '', timestamp: 2 ** 52 - 1 },
      { key: 'c', value: '', timestamp: -(2 ** 52 - 1) },
    ])
    const newest = new NewestOfKeys(10)
    newest.add(Buffer.from('a'), 7)
    const alone = new BatchCompactor(newest)
    expect([runAtOnce(alone.add(far)), alone.finish()]).toEqual([undefined, undefined])
  })
})

test('every message keeps its log epoch, also in a slice of a compacted batch', () => {
  const log = new Log()
  const epochs = [0, 0, 7, 7, 8, 7, 9, 9]
  for (const [i, epoch] of epochs.entries()) {
    log.append([{ key: 'abcdeefg'[i]!, value: 'v' }])
    stampAppendTime(log.batches[i]!, APPENDED_MS, epoch)
  }
  log.compact()
  const found = log.batches.map((bytes) =>
    decodeRecords(bytes).map(({ offset }) => logEpochOf(sliceBatch(bytes, offset, 1))),
  )
  expect(found).toEqual([
    [undefined, undefined],
    [7, 7, 7],
    [9, 9],
  ])
})
