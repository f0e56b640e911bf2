import assert from 'node:assert/strict'
import { afterAll, beforeAll, beforeEach, describe, expect, test } from '@jest/globals'
import type { LeasedRange, LeaseRequest, Settlement } from '@sluice/contracts'
import { decodeRecords, encodeRecordBatch, type LeaseTerms } from '@sluice/domain'
import { SeededRandom } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { ROTATING_KEYS_MAX } from '@sluice/partition'
import { LIMITS, requestId as id, SingleReplica } from '../single-replica.js'

const LEASE_MS = 1000
const ACK = { kind: 'acknowledge' } as const
const NACK = { kind: 'nack', afterMs: 0, error: '' } as const
const EXTEND = { kind: 'extend', forMs: LEASE_MS } as const

/** The first letter of `text` is its key. `-` means none. */
interface Held extends LeasedRange {
  readonly text: string
}

let partition: SingleReplica
let consumerId = 0
let requestCount = 0

beforeAll(async () => {
  partition = await SingleReplica.start({ ...LIMITS, unflushedBytesMax: 100_000_000 })
})
afterAll(() => partition.destroy())
beforeEach(async () => {
  partition.terms.clear()
  partition.clock.advance(100_000)
  consumerId++
  const offset = partition.replica.nextOffset
  await partition.replica.leader().updateConsumer({
    kind: 'set',
    consumerId,
    requestId: id(++requestCount),
    offset,
    forwardOnly: false,
  })
})

function configure(terms: Partial<LeaseTerms> = {}): void {
  partition.terms.set(consumerId, { order: 'fair', deliveriesMax: 1000, ...terms } as LeaseTerms)
}

async function produce(texts: readonly string[], keyLength = 1): Promise<void> {
  const records = texts.map((text) => ({
    timestamp: 1_700_000_000_000,
    key: text.startsWith('-') ? null : Buffer.from(text.slice(0, keyLength)),
    value: Buffer.from(text),
    headers: [],
  }))
  await partition.replica.leader().appends.produce(encodeRecordBatch({ records }))
}

const many = (key: string, length: number): string[] => Array.from({ length }, (_, i) => `${key}${i}`)
const textsOf = (held: readonly Held[]): string[] => held.map(({ text }) => text)
const isEmpty = async (): Promise<boolean> => (await partition.leases.isEmpty({ consumerId })).isEmpty
const settle = (settlement: Settlement, messages: readonly Held[]): Promise<readonly LeasedRange[]> =>
  partition.leases.settle({ consumerId, settlement, messages }).then(({ rejected }) => rejected)

async function take(messagesMax: number, fields: Partial<LeaseRequest> = {}): Promise<Held[]> {
  const requestId = id(++requestCount)
  const { order = 'fair', deliveriesMax = 1000 } = partition.terms.get(consumerId) ?? {}
  const { parts, batches } = await partition.leases.lease({
    consumerId,
    requestId,
    attempt: 1,
    messagesMax,
    bytesMax: 100_000,
    leaseMs: LEASE_MS,
    deliveriesMax,
    lookupOnly: false,
    skipDeleted: true,
    order,
    hasOthers: false,
    ...fields,
  })
  const values = new Map(
    batches.flatMap((batch) => decodeRecords(batch)).map(({ offset, value }) => [Number(offset), value!]),
  )
  return parts
    .flatMap(({ from, to }) => Array.from({ length: to - from }, (_, i) => from + i))
    .map((from) => ({ requestId, from, to: from + 1, text: Buffer.from(values.get(from)!).toString() }))
}

async function restart(): Promise<void> {
  await partition.close()
  await partition.open({ ...LIMITS, unflushedBytesMax: 100_000_000 })
}

describe('fair order', () => {
  test('files a flood without a request, and gives the next free handler to a new key', async () => {
    configure()
    await produce(['a'])
    const busy = await take(1)
    for (let i = 0; i < 10; i++) await produce(many('a', 1000))
    await eventually(async () => expect((await partition.leases.counts(consumerId)).blocked).toBe(10_000))
    await produce(['b'])
    await settle(ACK, busy)
    expect(textsOf(await take(1))).toEqual(['b'])
  })

  test('prefers the keys with the fewest active messages, and counts messages without a key as one key', async () => {
    configure()
    await produce(many('a', 9))
    await take(2)
    await produce([...many('-', 9), ...many('b', 9)])
    expect(textsOf(await take(4))).toEqual(['-0', '-1', 'b0', 'b1'])
    expect(textsOf(await take(3))).toEqual(['a2', '-2', 'b2'])
  })

  test('does not let older large messages take the turn of another key', async () => {
    configure()
    for (const key of 'aaaab') await produce([key.repeat(40_000)])
    expect((await take(5)).map(({ text }) => text[0])).toEqual(['a', 'b'])
  })

  test('lets a key overtake its isolated last attempt, which an idle worker receives out of turn', async () => {
    configure({ deliveriesMax: 2 })
    await produce(many('a', 2))
    await settle(NACK, await take(1))
    expect(textsOf(await take(5, { hasOthers: true, defersLast: true }))).toEqual(['a1'])
    await produce(['b'])
    expect(textsOf(await take(5))).toEqual(['a0'])
  })

  test('reports filed messages that retention deleted, and continues after them', async () => {
    configure()
    await produce(many('a', 4))
    await settle(ACK, await take(1))
    await partition.replica.leader().trim(partition.replica.nextOffset - 1)
    await expect(take(1, { skipDeleted: false })).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
    expect(textsOf([...(await take(5)), ...(await take(5))])).toEqual(['a3'])
  })

  test.each([1, 2, 3, 4, 5])(
    'seed %i: a waiting key is served once per round, however many new keys arrive',
    async (seed) => {
      const random = new SeededRandom(seed)
      configure()
      await produce([...many('a', 40), ...many('b', 40)])
      const waitsLeft = new Map([
        ['a', 2],
        ['b', 2],
      ])
      for (let i = 0; i < 40; i++) {
        if (random.below(4) > 0) {
          const key = String.fromCodePoint(0x100 + i)
          await produce([key])
          waitsLeft.set(key, waitsLeft.size + 1)
        }
        const held = await take(1)
        await settle(ACK, held)
        for (const [key, left] of waitsLeft) waitsLeft.set(key, left - 1)
        const served = held[0]!.text.charAt(0)
        if (served <= 'b') waitsLeft.set(served, waitsLeft.size + 1)
        else waitsLeft.delete(served)
        expect(Math.min(...waitsLeft.values())).toBeGreaterThan(0)
      }
    },
  )
})

describe('keyConcurrency', () => {
  test("applies from the request while the broker's metadata is stale, and from the metadata for an older manager", async () => {
    await produce(many('a', 9))
    expect(await take(9, { keyLimits: { keyConcurrency: 2 } })).toHaveLength(2)
    partition.clock.advance(LEASE_MS)
    configure({ keyConcurrency: 3 })
    expect(await take(9, { order: 'any' })).toHaveLength(3)
  })

  test('rejects the extension of an expired lease whose slot was taken', async () => {
    configure({ keyConcurrency: 1 })
    await produce(many('a', 2))
    await settle({ ...NACK, afterMs: 500 }, await take(1))
    const late = await take(1)
    partition.clock.advance(LEASE_MS)
    const retried = await take(2)
    expect(textsOf(retried)).toEqual(['a0'])
    expect(await settle(EXTEND, late)).toHaveLength(1)
    await settle(ACK, retried)
    expect(await settle(EXTEND, late)).toEqual([])
  })

  test.each([1, 2, 3, 4, 5, 6, 7, 8])(
    'seed %i: is never exceeded, leaves no slot unused, and survives restarts',
    async (seed) => {
      const random = new SeededRandom(seed)
      const keyConcurrency = 1 + random.below(3)
      configure({ keyConcurrency })
      const keys = ['a', 'b', 'c', '-']
      /** The unfinished messages. `until` is the end of a lease if the message is held, and otherwise of its backoff. */
      const model = new Map<string, { held?: Held; until: number }>()
      const now = (): number => partition.clock.now()
      const ofKey = (key: string) => [...model].filter(([text]) => text.startsWith(key)).map(([, job]) => job)
      const activeOf = (key: string): number =>
        ofKey(key).filter(({ held, until }) => held !== undefined && until > now()).length
      const freeOf = (key: string): number =>
        Math.min(keyConcurrency - activeOf(key), ofKey(key).filter(({ until }) => until <= now()).length)
      for (let step = 1; step <= 200; step++) {
        const action = random.below(10)
        const holders = [...model.values()].flatMap(({ held }) => held ?? [])
        const held = holders[random.below(holders.length + 1)]
        if (step === 70) await partition.flushed()
        if (step % 70 === 0) await restart()
        else if (action === 0) {
          const texts = many(`${step}.`, 1 + random.below(6)).map((text) => keys[random.below(4)]! + text)
          await produce(texts)
          for (const text of texts) model.set(text, { until: 0 })
        } else if (action === 1) partition.clock.advance(random.below(1200))
        else if (action < 5 || held === undefined) {
          const free = keys.reduce((sum, key) => sum + freeOf(key), 0)
          assert.equal(await isEmpty(), free === 0)
          const taken = (await Promise.all([take(1), take(2)])).flat()
          assert.equal(taken.length, Math.min(free, 3))
          for (const one of taken) {
            assert.ok(model.get(one.text)!.until <= now())
            model.set(one.text, { held: one, until: now() + LEASE_MS })
          }
        } else if (action < 7) {
          assert.equal((await settle(ACK, [held])).length, 0)
          model.delete(held.text)
        } else if (action === 7) {
          const afterMs = random.below(2) * 700
          await settle(afterMs === 0 ? { kind: 'release' } : { ...NACK, afterMs }, [held])
          model.set(held.text, { until: now() + afterMs })
        } else if ((await settle(EXTEND, [held])).length === 0)
          model.set(held.text, { held, until: now() + LEASE_MS })
        expect(Math.max(...keys.map(activeOf))).toBeLessThanOrEqual(keyConcurrency)
        partition.checkConsistency()
      }
      partition.clock.advance(LEASE_MS)
      configure()
      expect(textsOf(await take(1000)).sort()).toEqual([...model.keys()].sort())
    },
  )
})

describe.each(['fair', 'key'] as const)('keyRateLimit in %s order', (order) => {
  async function drain(): Promise<string[]> {
    const held = await take(100)
    await settle(ACK, held)
    return textsOf(held)
  }

  test('spaces the deliveries of each key, also while it has no backlog and across a restart', async () => {
    configure({ order, keyRateLimit: 1 })
    await produce(['a0', 'a1', 'a2', 'b0'])
    expect(await drain()).toEqual(['a0', 'b0'])
    partition.clock.advance(999)
    await produce(['b1'])
    expect(await isEmpty()).toBe(true)
    partition.clock.advance(1)
    expect(await drain()).toEqual(['a1', 'b1'])
    await restart()
    expect(await drain()).toEqual([])
    partition.clock.advance(1000)
    expect(await drain()).toEqual(['a2'])
  })

  test('can be set and removed while messages are unfinished', async () => {
    configure({ order })
    await produce(['a0', 'b0', '-0'])
    await take(3)
    partition.clock.advance(LEASE_MS)
    configure({ order, keyRateLimit: 1 })
    expect(await drain()).toEqual(['a0', 'b0', '-0'])
    partition.clock.advance(1000)
    await produce(['-1', '-2', '-3', 'a1', 'a2'])
    expect(await drain()).toEqual(['-1', 'a1'])
    configure({ order })
    await restart()
    expect(await drain()).toEqual(['-2', '-3', 'a2'])
  })
})

test('filing stops at the limit of keys, and resumes when they have been served', async () => {
  configure()
  const counts = () => partition.leases.counts(consumerId)
  await take(1)
  for (let i = 0; i < ROTATING_KEYS_MAX + 20_000; i += 20_000) await produce(many(`${i}.`, 20_000), Infinity)
  await eventually(
    async () => expect((await counts()).blocked).toBeGreaterThanOrEqual(ROTATING_KEYS_MAX),
    60_000,
  )
  await restart()
  await settle(ACK, await take(1))
  expect((await counts()).blocked).toBeLessThan(ROTATING_KEYS_MAX + 10_000)
  let left = ROTATING_KEYS_MAX + 20_000 - 1
  while (left > ROTATING_KEYS_MAX - 5000) {
    const held = await take(2500, { bytesMax: 1_000_000 })
    await settle(ACK, held)
    left -= held.length
  }
  await eventually(async () => expect(await counts()).toMatchObject({ blocked: left, undelivered: left }))
}, 120_000)

test('concurrent requests in key order share one limit on the blocked messages that await their commit', async () => {
  configure({ order: 'key' })
  for (let i = 0; i < 6; i++) await produce(many('a', 1000))
  await produce(['b0'])
  const { replica } = partition
  const taken = Promise.all(Array.from({ length: 20 }, () => take(1)))
  const aheadBy =
    replica.leader().proposedLeases(consumerId).cursor - replica.consumers.leases(consumerId).cursor
  expect(aheadBy).toBeGreaterThan(1000)
  expect(aheadBy).toBeLessThan(4000)
  expect(textsOf((await taken).flat())).toEqual(['a0', 'b0'])
})
