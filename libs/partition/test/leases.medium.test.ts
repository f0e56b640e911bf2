import assert from 'node:assert/strict'
import { describe, expect, test } from '@jest/globals'
import { encodeRecordBatch, stampBatch, toOffset } from '@sluice/domain'
import { SeededRandom } from '@sluice/foundation'
import { batchOf, encodeAppend, encodeTrim } from '../src/entries/command.js'
import { encodeCompactCursors } from '../src/entries/compact-cursors.js'
import type { ConsumerOutcome } from '../src/consumer/consumer.js'
import type { CursorOperation } from '../src/consumer/cursor-operation.js'
import {
  CONSUMER_LEASE_BYTES_MAX,
  type ConsumerLeases,
  LEASED_MESSAGES_MAX,
} from '../src/consumer/consumer-leases.js'
import { encodeLease, joinLeases } from '../src/entries/lease-entry.js'
import type { LeasedMessages, LoggedSettlement } from '../src/consumer/lease-operation.js'
import type { Lease } from '../src/consumer/lease.js'
import { LeaderProjection } from '../src/projection.js'
import type { CursorRow } from '../src/rows.js'
import { PartitionState } from '../src/state.js'

const CONSUMER = 1
const DONE = { kind: 'acknowledge' } as const
const ID = { groupId: 2, topic: 'orders', number: 1 }
const id = (n: number): string => n.toString(16).padStart(32, '0')

type Operation<T = CursorOperation> = T extends CursorOperation ? Omit<T, 'consumerId'> : never
type Settled = readonly [request: number, from: number, to?: number]

/** One consumer of a partition, with the rows that a database would keep. Every operation goes through its log entry. */
class Partition {
  state = new PartitionState({
    appliedIndex: 0,
    appliedTerm: 1,
    nextOffset: 1e8,
    logStart: 0,
    cursors: [],
    sequences: [],
  })
  readonly #level: number
  #row: CursorRow | undefined
  readonly #stored = new Map<number, Lease>()

  constructor(level = 5) {
    this.#level = level
  }

  leases(now = 0): ConsumerLeases {
    return this.state.leases(CONSUMER, now)
  }

  move(fields: Operation): ConsumerOutcome {
    const operation = { consumerId: CONSUMER, ...fields } as CursorOperation
    const applied = this.state.apply(this.state.appliedIndex + 1, 1, this.#encode(operation))
    assert.equal(applied.kind, 'cursors')
    return applied.outcomes[0]!
  }

  trim(logStart: number): void {
    this.state.apply(this.state.appliedIndex + 1, 1, encodeTrim(logStart))
  }

  /** Leases the next messages. @returns [from, to) */
  take(
    request: number,
    wish: { count?: number; now?: number; until?: number; attempt?: number; end?: number; key?: number } = {},
  ): readonly [number, number] | undefined {
    const { count = 1, now = 0, until = now + 100, attempt = 1, end = Infinity, key } = wish
    const { from, to: limit } = this.leases(now).next()
    const to = Math.min(from + count, limit, end)
    if (from >= to) return undefined
    const keyed = key === undefined ? {} : { key }
    const given = this.move({
      kind: 'lease',
      requestId: id(request),
      from,
      to,
      attempt,
      at: now,
      until,
      ...keyed,
    })
    assert.deepEqual([given.from, given.to], [from, to])
    return [from, to]
  }

  /** @returns the messages that could not be settled */
  settle(messages: readonly Settled[], settlement: LoggedSettlement): readonly LeasedMessages[] {
    const ranges = messages.map(([request, from, to = from + 1]) => ({ requestId: id(request), from, to }))
    return this.move({ ...settlement, messages: ranges }).rejected ?? []
  }

  /** @returns the row of the delta */
  flush(): CursorRow | undefined {
    const [row] = this.state.drain(ID)?.cursors ?? []
    if (row === undefined) return undefined
    const { removedLeases = [], leases = [], ...rest } = JSON.parse(JSON.stringify(row)) as CursorRow
    for (const from of removedLeases === 'all' ? [...this.#stored.keys()] : removedLeases)
      assert.ok(this.#stored.delete(from))
    for (const lease of leases) this.#stored.set(lease.from, lease)
    this.#row = rest
    return row
  }

  restart(): void {
    this.flush()
    const cursors = this.#row === undefined ? [] : [{ ...this.#row, leases: [...this.#stored.values()] }]
    this.state = new PartitionState({ ...this.state.snapshot(), cursors })
  }

  #encode(operation: CursorOperation): Uint8Array {
    if (operation.kind === 'set' || operation.kind === 'requeue') return encodeCompactCursors([operation])
    const entry = encodeLease(operation as Parameters<typeof encodeLease>[0])
    return this.#level < 5 ? entry : joinLeases([entry])
  }
}

describe.each([4, 5])('leased messages at feature level %i', (level) => {
  test('go to one request at a time, and to another one when the lease has expired', () => {
    const partition = new Partition(level)
    expect(partition.take(1, { count: 2, now: 0 })).toEqual([0, 2])
    expect(partition.take(2, { now: 99 })).toEqual([2, 3])
    expect(partition.take(3, { now: 100, count: 5 })).toEqual([0, 2])
    expect(
      partition.settle(
        [
          [1, 0],
          [3, 1],
        ],
        DONE,
      ),
    ).toEqual([{ requestId: id(1), from: 0, to: 1 }])
    expect(partition.leases(100).nextExpiry()).toBe(199)
    expect(partition.leases(200).nextExpiry()).toBeUndefined()
    expect(partition.leases(250).next().earlier).toMatchObject({ deliveries: 2, deliveredAt: [0, 100] })
  })

  test('are held again when the clock of a new leader is behind', () => {
    const partition = new Partition(level)
    partition.take(1, { now: 0 })
    expect(partition.leases(100).next().from).toBe(0)
    expect(partition.leases(50).next().from).toBe(1)
  })

  test('may be acknowledged after their lease, as long as no other request has them, and repeatedly', () => {
    const partition = new Partition(level)
    partition.take(1, { count: 3 })
    for (let time = 0; time < 2; time++) expect(partition.settle([[1, 0, 3]], DONE)).toEqual([])
    expect(partition.take(2, { now: 1000 })).toEqual([3, 4])
  })

  test('count as in flight from their delivery until their extended lease expires', () => {
    const partition = new Partition(level)
    partition.take(1, { now: 10 })
    partition.settle([[1, 0]], { kind: 'extend', until: 5000 })
    expect(partition.leases(4010).longestInFlightMs()).toBe(4000)
    expect(partition.leases(5000).longestInFlightMs()).toBe(0)
  })

  test('that were nacked are redelivered after their backoff, which a late extension does not change', () => {
    const partition = new Partition(level)
    partition.take(1, { count: 3 })
    partition.settle([[1, 1]], { kind: 'nack', until: 50, error: 'the printer is on fire'.repeat(100) })
    expect(partition.settle([[1, 1]], { kind: 'extend', until: 5000 })).toHaveLength(1)
    expect(partition.take(2, { now: 49 })).toEqual([3, 4])
    expect(partition.leases(49).countInFlight()).toBe(3)
    expect(partition.leases(100).countInFlight()).toBe(1)
    expect(partition.leases(50).next().earlier!.error).toBe(
      'the printer is on fire'.repeat(100).slice(0, 200),
    )
    expect(partition.take(3, { now: 50, count: 9 })).toEqual([1, 2])
  })

  test('whose response was lost are free at once and were not delivered, unless a retry has them', () => {
    const partition = new Partition(level)
    partition.take(1, { count: 3, attempt: 5 })
    const requeue = { kind: 'requeue', requestId: id(1), from: 1, orEarlier: false } as const
    partition.move({ ...requeue, attempt: 4 })
    expect(partition.take(2, { now: 1 })).toEqual([3, 4])
    partition.move({ ...requeue, attempt: 5 })
    expect(partition.leases(1).next()).toMatchObject({
      from: 1,
      to: 3,
      earlier: { deliveries: 0, deliveredAt: [] },
    })
  })

  test('are bounded: no request receives more until some are finished', () => {
    const partition = new Partition(level)
    expect(partition.take(1, { count: 1e6 })).toEqual([0, LEASED_MESSAGES_MAX])
    expect(partition.take(2)).toBeUndefined()
    partition.settle([[1, 7]], DONE)
    expect(partition.take(2, { count: 10 })).toEqual([LEASED_MESSAGES_MAX, LEASED_MESSAGES_MAX + 1])
  })

  test('are dropped by a seek, also in the database', () => {
    const partition = new Partition(level)
    partition.take(1, { count: 3 })
    partition.flush()
    partition.move({ kind: 'set', requestId: id(9), offset: 1, forwardOnly: false })
    partition.restart()
    expect(partition.settle([[1, 0, 3]], DONE)).toEqual([{ requestId: id(1), from: 1, to: 3 }])
    expect(partition.take(2, { count: 9, end: 3 })).toEqual([1, 3])
  })

  test('that retention deletes are reported once, and again when that response is lost', () => {
    const partition = new Partition(level)
    partition.take(1, { count: 3 })
    partition.settle([[1, 0, 2]], { kind: 'nack', until: 1000, error: '' })
    partition.trim(10)
    // The worker that holds the third one may still finish it.
    expect(partition.leases().skipped).toBe(9)
    partition.take(2)
    partition.settle([[2, 10]], DONE)
    partition.trim(13)
    partition.take(3)
    partition.restart()
    expect(partition.leases().skipped).toBe(0)
    partition.move({ kind: 'requeue', requestId: id(2), from: 0, attempt: 1, orEarlier: false })
    partition.settle([[1, 2]], { kind: 'nack', until: 0, error: '' })
    partition.restart()
    expect(partition.leases().skipped).toBe(10)
  })
})

test('at feature level 4 a row has the form of version 0.3.0, which opens again, and moves to rows of its own at level 5', () => {
  const waiting = { until: 0, deliveries: 0, deliveredAt: [], key: 7 }
  const once = { deliveries: 1, deliveredAt: [0] }
  const row = {
    consumerId: CONSUMER,
    cursor: 6,
    grants: [
      { requestId: id(1), from: 0, to: 1, holder: 1, released: true, lease: { until: 100, ...once, key: 7 } },
      { requestId: id(0), from: 1, to: 4, released: true, lease: waiting },
      { requestId: id(2), from: 4, to: 6, released: true, lease: { until: 50, ...once, error: 'no' } },
    ],
  }
  const partition = new Partition(4)
  partition.take(1, { key: 7 })
  partition.move({ kind: 'set-aside', from: 1, to: 4, key: 7 })
  partition.take(2, { count: 2 })
  for (const offset of [4, 5]) partition.settle([[2, offset]], { kind: 'nack', until: 50, error: 'no' })
  expect(partition.flush()).toEqual(row)
  partition.restart()
  expect(partition.state.snapshot().cursors).toEqual([row])
  partition.settle([[1, 0]], { kind: 'release' })
  expect(partition.flush()).toMatchObject({
    grants: [],
    removedLeases: 'all',
    leases: [
      { state: 'ready' },
      { state: 'blocked', offsets: [1, 2, 3] },
      { state: 'backing-off', from: 4, to: 6 },
    ],
  })
})

test('a flush writes only what changed, beside 20,000 messages that back off', () => {
  const partition = new Partition()
  for (let offset = 0; offset < 20_000; offset++) {
    partition.take(1)
    partition.settle([[1, offset]], { kind: 'nack', until: 1000 + offset, error: '' })
  }
  expect(partition.flush()!.leases).toHaveLength(20_000)
  partition.take(2, { now: 1000 })
  partition.take(2, { now: 1000, count: 3 })
  partition.settle(
    [
      [2, 0],
      [2, 20_000, 20_002],
    ],
    DONE,
  )
  expect(partition.flush()).toMatchObject({ removedLeases: [0], leases: [{ from: 20_002, state: 'leased' }] })
})

test('the backlog of a key is bounded by its size, and shrinks again', () => {
  const partition = new Partition()
  partition.take(1, { key: 7 })
  let cursor = 1
  for (let room; (room = partition.leases().room) > 0; cursor += room) {
    const offsets = Array.from({ length: room }, (_, i) => cursor + i)
    partition.move({ kind: 'block', from: cursor, to: cursor + room, keys: [{ key: 7, offsets }] })
  }
  expect(cursor).toBeGreaterThan(6_000_000)
  expect(partition.leases().counts.bytes).toBeLessThan(1.01 * CONSUMER_LEASE_BYTES_MAX)
  partition.settle([[1, 0]], DONE)
  expect(partition.take(2, { count: 10 })).toEqual([1, 2])
  partition.trim(100_000)
  expect(partition.leases().room).toBeGreaterThan(0)
})

test("a leader's projection has its own copy of the leases, until the log has caught up", () => {
  const state = new PartitionState()
  const append = encodeAppend(
    encodeRecordBatch({
      records: Array.from({ length: 9 }, () => ({ timestamp: 1, key: null, value: null, headers: [] })),
    }),
  )
  stampBatch(batchOf(append), toOffset(0), 1)
  state.apply(1, 1, append)
  const held = { consumerId: CONSUMER, requestId: id(1), from: 0, to: 5 }
  state.apply(2, 1, encodeLease({ kind: 'lease', ...held, attempt: 1, at: 0, until: 100 }))
  const projection = new LeaderProjection(state)
  const nack = { kind: 'nack', consumerId: CONSUMER, messages: [held], until: 50, error: '' } as const
  projection.moved(3, [nack])
  projection.trimmed(4, 2)
  expect([projection.leases(CONSUMER, 0).skipped, state.leases(CONSUMER, 0).counts.leased]).toEqual([2, 5])
  state.apply(3, 1, encodeLease(nack))
  projection.appliedTo(3)
  expect([projection.leases(CONSUMER, 0).skipped, state.leases(CONSUMER, 0).skipped]).toEqual([2, 0])
  state.apply(4, 1, encodeTrim(2))
  projection.appliedTo(4)
  expect(projection.leases(CONSUMER, 0).counts).toEqual(state.leases(CONSUMER, 0).counts)
})

/** What the model knows of a message before the cursor. */
interface Modelled {
  readonly key: number | undefined
  state: 'finished' | 'ready' | 'leased' | 'backing-off' | 'parked'
  request: number
  until: number
  deliveries: number
}

test.each([4, 5].flatMap((level) => [1, 2, 3, 4, 5, 6].map((seed) => [level, seed])))(
  'at level %i the table behaves like a list of single messages, across restarts (seed %i)',
  (level, seed) => {
    const random = new SeededRandom(seed)
    const partition = new Partition(level)
    const messages: Modelled[] = []
    const keyOf = (offset: number): number | undefined =>
      seed % 2 === 0 && offset % 11 > 0 ? (offset * offset) % 7 : undefined
    const isOpen = ({ state }: Modelled): boolean => state !== 'finished'
    const firstOfKey = (key: number): Modelled | undefined => {
      const open = messages.filter((one) => one.key === key && isOpen(one))
      return open.find(({ state }) => state === 'leased') ?? open[0]
    }
    let [now, logStart, skipped, reported, redeliveries] = [0, 0, 0, 0, 0]
    const dropDeleted = (): void => {
      for (const message of messages
        .slice(0, logStart)
        .filter((one) => isOpen(one) && one.state !== 'leased')) {
        message.state = 'finished'
        skipped++
      }
    }
    const pass = (to: number): void => {
      while (messages.length < to)
        messages.push({ key: keyOf(messages.length), state: 'ready', request: 0, until: 0, deliveries: 0 })
    }
    const take = (step: number): void => {
      const { from, to, earlier } = partition.leases(now).next()
      const isFree = (one: Modelled, offset: number): boolean =>
        offset >= logStart &&
        isOpen(one) &&
        one.state !== 'parked' &&
        one.until <= now &&
        (one.key === undefined || firstOfKey(one.key) === one)
      const first = messages.findIndex(isFree)
      assert.equal(from, first >= 0 ? first : messages.length)
      const key = earlier === undefined ? keyOf(from) : undefined
      if (key !== undefined && firstOfKey(key) !== undefined) {
        if (messages.filter(isOpen).length > 60) return
        if (level < 5) partition.move({ kind: 'set-aside', from, to: from + 1, key })
        else partition.move({ kind: 'block', from, to: from + 1, keys: [{ key, offsets: [from] }] })
        pass(from + 1)
        return
      }
      const keys = key === undefined ? [] : [key]
      while (keys.length > 0 && level === 5 && random.below(5) > 0) {
        const next = keyOf(from + keys.length)
        if (next === undefined || keys.includes(next)) break
        assert.equal(partition.leases(now).hasKey(next), firstOfKey(next) !== undefined)
        if (firstOfKey(next) !== undefined) break
        keys.push(next)
      }
      const end = Math.min(to, from + (seed % 2 === 0 ? Math.max(keys.length, 1) : 1 + random.below(12)))
      const lease = {
        kind: 'lease',
        requestId: id(step),
        from,
        to: end,
        attempt: 1,
        at: now,
        until: now + 200,
      } as const
      reported += partition.move(
        key === undefined ? lease : keys.length > 1 ? { ...lease, keys } : { ...lease, key },
      ).skipped
      assert.equal(reported, skipped)
      pass(end)
      for (const message of messages.slice(from, end)) {
        assert.equal(message.deliveries, earlier?.deliveries ?? 0)
        if (message.deliveries > 0) redeliveries++
        Object.assign(message, {
          state: 'leased',
          request: step,
          until: now + 200,
          deliveries: message.deliveries + 1,
        })
      }
    }
    const settle = (settlement: LoggedSettlement, from: number): void => {
      const to = Math.min(from + 1 + random.below(4), messages.length)
      const { request } = messages[from]!
      if (request === 0) return
      const rejected = partition.settle([[request, from, to]], settlement)
      for (const [i, message] of messages.slice(from, to).entries()) {
        const isOwn =
          message.request === request && (settlement.kind !== 'extend' || message.state === 'leased')
        if (message.request > 0)
          assert.equal(
            rejected.some((one) => one.from <= from + i && from + i < one.to),
            isOpen(message) ? !isOwn : settlement.kind === 'extend',
          )
        if (!isOwn || !isOpen(message)) continue
        if (settlement.kind === 'acknowledge') message.state = 'finished'
        else if (settlement.kind === 'extend') message.until = settlement.until
        else if (settlement.kind === 'nack')
          Object.assign(message, { state: 'backing-off', until: settlement.until })
        else if (settlement.kind === 'park') message.state = 'parked'
        else if (message.state === 'leased')
          Object.assign(message, { state: 'ready', until: 0, deliveries: message.deliveries - 1 })
      }
    }
    for (let step = 1; step < 3000; step++) {
      now += random.below(10)
      const open: number[] = []
      messages.forEach((one, offset) => {
        if (isOpen(one) && one.request > 0) open.push(offset)
      })
      const some = open[random.below(open.length + 1)]
      const dice = random.below(100)
      const settlements: readonly LoggedSettlement[] = [
        DONE,
        DONE,
        DONE,
        { kind: 'extend', until: now + 90 },
        { kind: 'nack', until: now + random.below(90), error: '' },
        ...(level < 5 ? [] : ([{ kind: 'release' }, { kind: 'park' }] as const)),
      ]
      if (dice < 40) take(step)
      else if (dice < 92 && some !== undefined) settle(settlements[random.below(settlements.length)]!, some)
      else if (dice === 92) {
        logStart = Math.max(logStart, messages.length - 30 + random.below(35))
        partition.trim(logStart)
        pass(logStart)
      } else if (dice < 95 && dice > 92 && level === 5 && logStart < messages.length) {
        const offset = logStart + random.below(messages.length - logStart)
        const message = messages[offset]!
        if (isOpen(message) && message.state !== 'parked') continue
        partition.move({
          kind: 'redrive',
          offset,
          ...(message.key === undefined ? {} : { key: message.key }),
        })
        Object.assign(message, { state: 'ready', request: 0, until: 0, deliveries: 0 })
      } else if (dice === 95) partition.restart()
      else if (dice > 95) partition.flush()
      dropDeleted()
      if (step % 20 === 0) partition.state.checkConsistency()
      assert.equal(partition.leases(now).skipped, skipped - reported)
      assert.equal(
        partition.state.countUnread(CONSUMER) - (1e8 - messages.length),
        messages.slice(logStart).filter(isOpen).length,
      )
    }
    expect(Math.min(redeliveries, reported)).toBeGreaterThan(5)
  },
)
