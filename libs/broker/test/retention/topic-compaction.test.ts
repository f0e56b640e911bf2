import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import type { FetchRequest, LeaseRequest } from '@sluice/contracts'
import {
  decodeRecords,
  encodeRecordBatch,
  logAppendTimeOf,
  toOffset,
  type TopicSettings,
  withAppendTime,
  withDedupEntries,
} from '@sluice/domain'
import { pino } from 'pino'
import { TopicCompaction } from '../../src/retention/topic-compaction.js'
import { requestId, SingleReplica } from '../single-replica.js'

const { signal } = new AbortController()
const AGE_MS = 10 * 60_000
let one: SingleReplica
let settings: TopicSettings
let compaction: TopicCompaction
let call: number

beforeEach(async () => {
  one = await SingleReplica.start()
  settings = { retentionByKey: true }
  call = 1
  begin()
})
afterEach(() => one.destroy())

function begin(refresh = () => Promise.resolve()): void {
  compaction = new TopicCompaction({
    replicas: () => [one.replica],
    settingsOf: () => settings,
    refresh,
    readBatches: (groupId, offset, bytesMax) => one.stores.batches.read(groupId, offset, bytesMax),
    clock: one.clock,
    logger: pino({ level: 'silent' }),
  })
}

/** The first letter of a message is its key; one that begins with `-` has none. */
async function produce(...values: readonly string[]): Promise<void> {
  for (const value of values) {
    const key = value.startsWith('-') ? null : Buffer.from(value.charAt(0))
    const record = { timestamp: one.clock.now(), key, value: Buffer.from(value), headers: [] }
    await one.replica.leader().appends.produce(encodeRecordBatch({ records: withAppendTime([record]) }))
  }
  await flushed()
}

async function flushed(): Promise<void> {
  const { nextOffset } = one.replica
  await one.flushed()
  expect(one.replica.flushedOffset).toBe(nextOffset)
  expect(one.replica.hasFlushedCompaction).toBe(true)
}

/** Compacts once the messages are ten minutes old. */
async function compact(): Promise<void> {
  one.clock.advance(AGE_MS)
  await compaction.compact(signal)
  await flushed()
}

/** Drops the caches, so that all reads reach the database. */
async function restart(): Promise<void> {
  await one.close()
  await one.open()
  begin()
}

interface Reply {
  readonly from: number
  readonly to: number
  readonly batches: readonly Uint8Array[]
}

function valuesOf({ from, to, batches }: Reply): string[] {
  return batches
    .flatMap((batch) => decodeRecords(batch, toOffset(from)))
    .filter(({ offset }) => offset >= from && offset < to)
    .map(({ value }) => Buffer.from(value!).toString())
}

const request = (fields: Partial<FetchRequest> = {}): FetchRequest => ({
  consumerId: 1,
  requestId: requestId(call++),
  messagesMax: 1,
  bytesMax: 1_000_000,
  autoAck: true,
  lookupOnly: false,
  attempt: 1,
  skipDeleted: true,
  ...fields,
})
const fetch = async (fields?: Partial<FetchRequest>): Promise<string[]> =>
  valuesOf(await one.fetches.fetch(request(fields)))

const manyUpdates = Array.from({ length: 40 }, (_, i) => `${'abcd'.charAt(i % 4)}${i}`)

test.each([
  [true, 2],
  [false, 20_001],
])(
  'a large batch is compacted in slices; if compaction is still enabled (%s), %i messages remain',
  async (retentionByKey, count) => {
    const record = { timestamp: one.clock.now(), key: Buffer.from('a'), value: Buffer.from('a'), headers: [] }
    const records = withAppendTime(Array.from({ length: 20_000 }, () => record))
    await one.replica.leader().appends.produce(encodeRecordBatch({ records }))
    await produce('b')
    // The refresh is followed by the rewrite, whose reads take no turn of the event loop.
    begin(() =>
      Promise.resolve(void setImmediate(() => (settings = retentionByKey ? { retentionByKey } : {}))),
    )
    await compact()
    const stored = await one.stores.batches.read(one.replica.info.groupId, 0, 10_000_000)
    expect(stored.flatMap((batch) => decodeRecords(batch))).toHaveLength(count)
  },
)

describe('a partition that keeps the newest message of each key', () => {
  test('keeps those, keyless and recent messages at their offsets, also after a restart', async () => {
    await one.usePostgres()
    await produce(...manyUpdates.slice(0, 20), '-', ...manyUpdates.slice(20))
    await compaction.compact(signal)
    expect(await one.messagesInDatabase()).toHaveLength(41)
    await compact()
    const left = ['-', 'a36', 'b37', 'c38', 'd39']
    expect((await one.messagesInDatabase()).toSorted()).toEqual(left)
    await restart()
    expect(await one.fetches.read({ offset: 0, messagesMax: 2, bytesMax: 1_000_000 })).toMatchObject({
      from: 0,
      to: 38,
      end: 41,
      skipped: 0,
    })
    expect(await fetch({ messagesMax: 100 })).toEqual(left)
    expect(await fetch()).toEqual([])
    await produce('a40')
    expect(await fetch()).toEqual(['a40'])
    await compact()
    expect((await one.messagesInDatabase()).toSorted()).toEqual(['-', 'a40', 'b37', 'c38', 'd39'])
  })

  test('is unchanged if its topic is not compacted', async () => {
    await one.usePostgres()
    settings = {}
    await produce(...manyUpdates)
    await compact()
    expect(await one.messagesInDatabase()).toHaveLength(40)
  })

  test('delivers messages in order, and the same ones to a retry', async () => {
    await produce(...manyUpdates)
    await compact()
    await restart()
    const first = request()
    expect(valuesOf(await one.fetches.fetch(first))).toEqual(['a36'])
    expect(valuesOf(await one.fetches.fetch(first))).toEqual(['a36'])
    expect(await one.fetches.offsets(1)).toMatchObject({ cursor: 37, end: 40, unread: 3 })
    expect([await fetch(), await fetch(), await fetch(), await fetch()]).toEqual([
      ['b37'],
      ['c38'],
      ['d39'],
      [],
    ])
  })

  test('continues if a whole delivery is compacted away before its retry or requeue', async () => {
    await produce(...manyUpdates)
    const [repeated, returned] = [request({ messagesMax: 4 }), request({ messagesMax: 4 })]
    expect(valuesOf(await one.fetches.fetch(repeated))).toEqual(['a0', 'b1', 'c2', 'd3'])
    expect(valuesOf(await one.fetches.fetch(returned))).toEqual(['a4', 'b5', 'c6', 'd7'])
    await compact()
    await restart()
    expect(valuesOf(await one.fetches.fetch(repeated))).toEqual(['a36', 'b37', 'c38', 'd39'])
    await one.fetches.requeue({ ...returned, from: 0, orEarlier: true })
    await produce('a40')
    expect(await fetch()).toEqual(['a40'])
    expect(await fetch()).toEqual([])
  })

  test('can be read from any offset and time', async () => {
    await produce(...manyUpdates)
    const middle = one.clock.now() + 1
    one.clock.advance(10)
    await produce('a40', 'b41', 'e42')
    await compact()
    await restart()
    const seek = async (target: Parameters<typeof one.fetches.seek>[0]['target']): Promise<string[]> => {
      await one.fetches.seek({ consumerId: 1, requestId: requestId(call++), target })
      return fetch({ messagesMax: 2 })
    }
    expect(await seek({ kind: 'offset', offset: 5 })).toEqual(['c38', 'd39'])
    expect(await seek({ kind: 'offset', offset: 39 })).toEqual(['d39', 'a40'])
    expect(await seek({ kind: 'time', ms: middle })).toEqual(['a40', 'b41'])
    expect(await seek({ kind: 'earliest' })).toEqual(['c38', 'd39'])
  })

  test('keeps its order and its gaps when it is trimmed', async () => {
    await produce(...manyUpdates)
    await compact()
    await one.replica.leader().trim(37)
    await produce('a40', 'b41')
    await compact()
    await restart()
    expect(await fetch({ messagesMax: 9 })).toEqual(['c38', 'd39', 'a40', 'b41'])
  })
})

const HOUR_MS = 3_600_000
const large = `b${'x'.repeat(300_000)}`

/** Appends one batch, in which `a=1` is a value of key `a`, and `a` is its tombstone. */
async function append(...messages: readonly string[]): Promise<void> {
  const records = messages.map((message) => ({
    timestamp: one.clock.now(),
    key: Buffer.from(message.charAt(0)),
    value: message.length === 1 ? null : Buffer.from(message.slice(2)),
    headers: [],
  }))
  await one.replica.leader().appends.produce(encodeRecordBatch({ records: withAppendTime(records) }))
  await flushed()
}

/** Returns what a new consumer receives, through the broker's caches. */
async function received(): Promise<string[]> {
  const { batches } = await one.fetches.read({ offset: 0, messagesMax: 1000, bytesMax: 1_000_000 })
  return batches
    .flatMap((batch) => decodeRecords(batch))
    .map(({ key, value }) => String.fromCharCode(key![0]!) + (value === null ? '' : `=${value.length}`))
}

async function compactAfter(hours: number): Promise<string[]> {
  one.clock.advance(hours * HOUR_MS)
  await compact()
  return received()
}

describe('a compaction lag', () => {
  test('keeps every version for the minimum, and a changed minimum applies at once', async () => {
    one.kafkaSettings = { 'min.compaction.lag.ms': String(24 * HOUR_MS) }
    await produce(...manyUpdates)
    expect(await compactAfter(23)).toHaveLength(40)
    one.kafkaSettings = { 'min.compaction.lag.ms': String(HOUR_MS) }
    expect(await compactAfter(0)).toHaveLength(4)
  })

  test('with a maximum removes a value that saves little, also in the last batch', async () => {
    await append('a=1', large)
    await append('a=22', 'z=1', 'z')
    expect(await compactAfter(0)).toContain('a=1')
    one.kafkaSettings = { 'max.compaction.lag.ms': '1000' }
    expect(await compactAfter(0)).toEqual(['b=299999', 'a=2', 'z'])
    await restart()
    await compactAfter(48)
    expect(await compactAfter(48)).toEqual(['b=299999', 'a=2', 'z'])
    await append('a=333')
    await restart()
    expect(await compactAfter(0)).toEqual(['b=299999', 'z', 'a=3'])
  })

  test('below ten minutes applies up to the first batch with an idempotency key', async () => {
    one.kafkaSettings = { 'max.compaction.lag.ms': '1000' }
    await append('a=1', 'a=22')
    const at = one.clock.now()
    const record = { timestamp: at, key: Buffer.from('a'), value: Buffer.from('333'), headers: [] }
    const records = withDedupEntries([record], [{ id: requestId(1), at, first: 0, count: 1 }])
    await one.replica.leader().appends.produce(encodeRecordBatch({ records }))
    await append('a=4444')
    one.clock.advance(1000)
    await compaction.compact(signal)
    await flushed()
    expect(await received()).toEqual(['a=2', 'a=3', 'a=4'])
    expect(await compactAfter(0)).toEqual(['a=4'])
  })
})

test('compaction preserves the timestamp type and the append time of each message', async () => {
  await produce('x', ...manyUpdates)
  one.kafkaSettings = { 'message.timestamp.type': 'LogAppendTime' }
  const start = one.clock.now()
  for (const key of ['a', 'a', 'b', 'b', 'c', 'd']) {
    await produce(key)
    one.clock.advance(1)
  }
  await compact()
  const batches = await one.stores.batches.read(one.info.groupId, 0, 1_000_000)
  expect(batches.flatMap((batch) => decodeRecords(batch).map(() => logAppendTimeOf(batch)))).toEqual([
    undefined,
    start + 1,
    start + 3,
    start + 4,
    start + 5,
  ])
})

describe('a tombstone', () => {
  test('expires after a day in an idle partition, unlike an empty value and the last record', async () => {
    await append('a=1', large)
    await append('a', 'e=')
    await append('z')
    await restart()
    expect(await received()).toEqual(['a=1', 'b=299999', 'a', 'e=0', 'z'])
    expect(await compactAfter(0)).toEqual(['b=299999', 'a', 'e=0', 'z'])
    expect(await compactAfter(23)).toContain('a')
    expect(await compactAfter(4)).toEqual(['b=299999', 'e=0', 'z'])
    await restart()
    expect(await compactAfter(48)).toEqual(['b=299999', 'e=0', 'z'])
  })

  test('outlasts the value that it deletes by the retention time', async () => {
    await append('a=1', large)
    await append('a')
    await append('z=1')
    expect(await compactAfter(48)).toEqual(['b=299999', 'a', 'z=1'])
    expect(await compactAfter(23)).toContain('a')
    expect(await compactAfter(4)).toEqual(['b=299999', 'z=1'])
  })

  test("expires after the topic's own time while other keys are updated and deleted", async () => {
    settings = { retentionByKey: true, tombstoneRetentionMs: HOUR_MS }
    await append('a=1')
    await append('a')
    const seen: boolean[] = []
    for (let i = 0; i < 9; i++) {
      await append('b=1')
      await append('b')
      seen.push((await compactAfter(0)).includes('a'))
    }
    expect(seen.slice(0, 6)).not.toContain(false)
    expect(await received()).toEqual(['b'])
  })

  test('expires under a new leader, and leaves a newer value of its key', async () => {
    await append('a=1', 'c=1')
    await append('a', 'c', large)
    await append('a=22')
    await append('z=1')
    await compactAfter(0)
    await restart()
    await compactAfter(25)
    expect(await compactAfter(0)).toEqual(['b=299999', 'a=2', 'z=1'])
  })
})

describe('a consumer with per-message acknowledgement', () => {
  const lease = async (fields: Partial<LeaseRequest> = {}) => {
    const response = await one.leases.lease({
      consumerId: 1,
      requestId: requestId(call++),
      attempt: 1,
      messagesMax: 1,
      bytesMax: 100_000,
      leaseMs: 1000,
      deliveriesMax: 3,
      lookupOnly: false,
      skipDeleted: true,
      order: 'any',
      hasOthers: false,
      ...fields,
    })
    return response.parts.map((part) => valuesOf({ ...part, batches: response.batches }).join())
  }

  test.each(['any', 'key', 'partition'] as const)(
    'and order %s receives the remaining messages, but none that was compacted while leased',
    async (order) => {
      await produce(...manyUpdates)
      expect(await lease({ order, messagesMax: 3 })).toEqual(['a0,b1,c2'])
      await compact()
      await restart()
      const left: string[] = []
      for (let i = 0; i < 6; i++) {
        const taken = await lease({ order, messagesMax: 1, leaseMs: 100 })
        left.push(...taken)
        const messages = [{ requestId: requestId(call - 1), from: 0, to: 100 }]
        await one.leases.settle({ consumerId: 1, settlement: { kind: 'acknowledge' }, messages })
      }
      expect(left).toEqual(['a36', 'b37', 'c38', 'd39'])
      expect(one.replica.consumers.countUnread(1)).toBe(0)
      one.clock.advance(AGE_MS)
      expect(await lease({ order })).toEqual([])
    },
  )

  test('dead-letters a failed message only if it still exists', async () => {
    await produce('x0', 'y1')
    for (let i = 0; i < 3; i++) {
      expect(await lease({ messagesMax: 1 })).toEqual(['x0'])
      one.clock.advance(1000)
    }
    await produce(...manyUpdates, 'x')
    await compact()
    await restart()
    expect(await lease({ messagesMax: 9 })).toEqual(['y1,a36,b37,c38,d39,x'])
  })

  test('and timestamp order receives the remaining messages in that order', async () => {
    await produce(...manyUpdates)
    const arrivals = async () => {
      const { arrivals } = await one.inOrder.arrivals({
        consumerId: 1,
        requestId: requestId(call++),
        attempt: 1,
        messagesMax: 10,
        windowMs: 1000,
        skipDeleted: true,
        isRetry: false,
      })
      return arrivals.map(({ offset }) => offset)
    }
    const choose = (from: number, to: number) =>
      one.inOrder.lease({
        consumerId: 1,
        requestId: requestId(call++),
        attempt: 1,
        leaseMs: 1000,
        deliveriesMax: 3,
        ranges: [{ from, to }],
        newest: 0,
        isAlone: false,
      })
    // Everything before it waits.
    await choose(20, 22)
    await compact()
    await restart()
    expect(await arrivals()).toEqual([36, 37, 38, 39])
    expect(one.replica.consumers.countUnread(1)).toBe(4)
    expect((await choose(36, 38)).parts).toMatchObject([{ from: 36, to: 38, deliveries: 1 }])
    expect(await arrivals()).toEqual([38, 39])
  })
})

test('a fair group passes the offsets that compaction removed before or after they were filed', async () => {
  const take = async (consumerId: number, messagesMax: number): Promise<string[]> => {
    const { parts, batches } = await one.leases.lease({
      ...request({ consumerId, messagesMax }),
      leaseMs: 10 * AGE_MS,
      deliveriesMax: 5,
      order: 'fair',
      hasOthers: false,
    })
    return [...new Set(parts.flatMap(({ from, to }) => valuesOf({ from, to, batches })))]
  }
  await produce(...manyUpdates)
  expect(await take(1, 1)).toEqual(['a0'])
  await compact()
  await restart()
  for (const consumerId of [1, 2]) {
    expect(await take(consumerId, 5)).toEqual(['a36', 'b37', 'c38', 'd39'])
    expect(await one.leases.counts(consumerId)).toMatchObject({ undelivered: 0 })
  }
})

test('stale metadata compacts nothing after compaction has been disabled', async () => {
  begin(() => Promise.resolve(void (settings = {})))
  await produce(...manyUpdates)
  await compact()
  await restart()
  expect(await fetch({ messagesMax: 100 })).toEqual(manyUpdates)
})
