import { beforeEach, expect, test } from '@jest/globals'
import { systemClock } from '@sluice/foundation'
import type { BatchRange, RangeDigest } from '@sluice/persistence'
import { pino } from 'pino'
import { Findings } from '../../src/verification/findings.js'
import { ReplicaCheck } from '../../src/verification/replica-check.js'
import { INFO } from '../single-replica.js'

const AT = 1_700_000_000_000
const END = 10

let findings: Findings

beforeEach(() => {
  findings = new Findings({ clock: { ...systemClock, now: () => AT }, logger: pino({ level: 'silent' }) })
})

/** Each broker's offsets 0 to 10. A string stands for the messages. */
class Databases {
  readonly contents: Map<number, string>
  readonly ends = new Map<number, number>()
  /** The log indexes of each broker's digest. They are 0 if nothing was compacted. */
  readonly compacted = new Map<number, Pick<RangeDigest, 'appliedIndex' | 'newestIndex'>>()
  readonly transactions = new Map<
    number,
    Partial<Pick<RangeDigest, 'openDigest' | 'abortedDigest' | 'appliedIndex' | 'isRepairing'>>
  >()
  /** Brokers that find damage in their batches, and cannot repair it. */
  damaged: readonly number[] = []
  /** Brokers whose state fails its proofs. */
  unproven: readonly number[] = []
  /** Brokers whose databases reject repairs. */
  readonly stuck = new Set<number>()

  constructor(...contents: readonly string[]) {
    this.contents = new Map(contents.map((content, i) => [i + 1, content]))
  }

  check(): ReplicaCheck {
    return new ReplicaCheck({
      brokerId: 1,
      ranges: {
        endOf: ({ to }) => Promise.resolve(to),
        digest: () => this.#digest(1),
        digestOf: (broker) => this.#digest(broker),
        repair: (range) => this.#repair(1, range),
        repairAt: (broker, range) => this.#repair(broker, range),
      },
      inspect: (broker, range) =>
        Promise.resolve(this.damaged.includes(broker) ? [{ ...range, state: 'repairing' }] : []),
      isIntact: () => Promise.resolve(!this.damaged.includes(1)),
      state: {
        inspect: () =>
          Promise.resolve({
            damaged: this.unproven.map((broker) => ({ broker, reason: 'lost rows' })),
            unchecked: [],
          }),
      },
      findings,
    })
  }

  #digest(broker: number): Promise<RangeDigest> {
    const digest = this.contents.get(broker)
    if (digest === undefined) return Promise.reject(new Error(`broker ${broker} does not answer`))
    const nextOffset = this.ends.get(broker) ?? END
    return Promise.resolve({
      digest,
      batchCount: 1,
      logStart: 0,
      nextOffset,
      appliedIndex: 0,
      newestIndex: 0,
      ...this.compacted.get(broker),
      ...this.transactions.get(broker),
    })
  }

  #repair(broker: number, { source }: BatchRange & { readonly source: number }): Promise<void> {
    if (!this.stuck.has(broker)) this.contents.set(broker, this.contents.get(source)!)
    return Promise.resolve()
  }
}

const replica = {
  info: { ...INFO, replicas: [1, 2, 3] as unknown as typeof INFO.replicas },
  logStart: 0,
  flushedOffset: END,
}

test('identical replicas are not changed', async () => {
  const check = new Databases('a', 'a', 'a').check()
  const found = await check.check(replica, 0, { awaitReplicas: false })
  expect(found).toMatchObject({ from: 0, to: END, same: [1, 2, 3], different: [], repaired: [] })
  expect(findings.counts).toEqual({ rangesChecked: 1, differences: 0, repairs: 0 })
  expect(findings.alarms).toEqual([])
})

test('the scrub finds damage that all replicas share', async () => {
  const databases = new Databases('a', 'a', 'a')
  databases.damaged = [1, 2, 3]
  const found = await databases.check().check(replica, 0, { awaitReplicas: false, isThorough: true })
  expect(found).toMatchObject({ same: [], damaged: [{ from: 0, to: END, state: 'repairing' }] })
})

test.each([
  [['a', 'b', 'a'], 2],
  [['b', 'a', 'a'], 1],
])(
  'a replica that differs from the majority is repaired, even the leader: %j',
  async (contents, different) => {
    const databases = new Databases(...contents)
    const check = databases.check()
    const found = await check.check(replica, 0, { awaitReplicas: false })
    expect(found).toMatchObject({ different: [different], repaired: [different] })
    expect([...databases.contents.values()]).toEqual(['a', 'a', 'a'])
    expect(findings.alarms).toEqual([
      { partition: 'orders.1', from: 0, to: END, brokers: [different], repaired: true, at: AT },
    ])
  },
)

test.each([{ abortedDigest: 'x' }, { openDigest: 'x' }])(
  'a replica with other transactions is reported, and not as repaired: %j',
  async (digests) => {
    const databases = new Databases('a', 'a', 'a')
    databases.transactions.set(2, digests)
    expect(await databases.check().check(replica, 0, { awaitReplicas: false })).toMatchObject({
      same: [1, 3],
      different: [2],
      repaired: [],
    })
  },
)

test('a replica that has not compacted the range yet does not count as different, and is awaited on demand', async () => {
  const databases = new Databases('small', 'large', 'small')
  databases.compacted.set(1, { appliedIndex: 9, newestIndex: 9 })
  databases.compacted.set(2, { appliedIndex: 8, newestIndex: 5 })
  databases.compacted.set(3, { appliedIndex: 10, newestIndex: 9 })
  const check = databases.check()
  const found = await check.check(replica, 0, { awaitReplicas: false })
  expect(found).toMatchObject({ same: [1, 3], different: [], unchecked: [{ broker: 2 }] })
  const waiting = check.check(replica, 0, { awaitReplicas: true })
  databases.contents.set(2, 'small')
  databases.compacted.set(2, { appliedIndex: 10, newestIndex: 9 })
  expect(await waiting).toMatchObject({ same: [1, 2, 3], unchecked: [] })
  expect(findings.counts).toMatchObject({ differences: 0, repairs: 0 })
})

test('nothing is changed when no majority agrees, and the alarm says so', async () => {
  const databases = new Databases('a', 'b', 'c')
  const check = databases.check()
  const found = await check.check(replica, 0, { awaitReplicas: false })
  expect(found).toMatchObject({ same: [], different: [1, 2, 3], repaired: [] })
  expect([...databases.contents.values()]).toEqual(['a', 'b', 'c'])
  expect(findings.counts).toMatchObject({ differences: 1, repairs: 0 })
  expect(findings.alarms).toMatchObject([{ repaired: false }])
})

test('a repair counts only if the replica matches afterwards', async () => {
  const databases = new Databases('a', 'a', 'b')
  databases.stuck.add(3)
  const found = await databases.check().check(replica, 0, { awaitReplicas: false })
  expect(found).toMatchObject({ different: [3], repaired: [] })
})

test('lagging and unresponsive replicas are reported, and awaited on demand', async () => {
  const databases = new Databases('a', 'a')
  databases.ends.set(2, 4)
  const check = databases.check()
  const found = await check.check(replica, 0, { awaitReplicas: false })
  expect(found.unchecked).toEqual([
    { broker: 2, reason: 'lagging: its database ends at offset 4' },
    { broker: 3, reason: 'broker 3 does not answer' },
  ])
  expect(findings.counts.rangesChecked).toBe(0)
  const waited = check.check(replica, 0, { awaitReplicas: true })
  databases.ends.delete(2)
  expect(await waited).toMatchObject({ same: [1, 2] })
})

test('a difference is unrepaired until all replicas match in its whole range', async () => {
  const databases = new Databases('a', 'a', 'b')
  databases.stuck.add(3)
  const check = databases.check()
  const isRepairedAfterCheck = async (from: number): Promise<boolean> => {
    await check.check(replica, from, { awaitReplicas: false })
    return findings.rangeStats[0]!.isRepaired
  }
  expect(await isRepairedAfterCheck(0)).toBe(false)
  databases.contents.delete(3)
  expect(await isRepairedAfterCheck(0)).toBe(false)
  databases.contents.set(3, 'a')
  expect(await isRepairedAfterCheck(1)).toBe(false)
  expect(await isRepairedAfterCheck(0)).toBe(true)
})

test.each([
  ['have discarded their state', { appliedIndex: 2 ** 52 }, []],
  ['are being repaired', { isRepairing: true }, []],
  ['fail their proofs', {}, [2, 3]],
])('two replicas that %s do not outvote the transactions of the third', async (_, mark, unproven) => {
  const databases = new Databases('a', 'a', 'a')
  databases.unproven = unproven
  for (const broker of [2, 3]) databases.transactions.set(broker, { abortedDigest: 'x', ...mark })
  const found = await databases.check().check(replica, 0, { awaitReplicas: false })
  expect(found).toMatchObject({ different: [], unchecked: [{ broker: 2 }, { broker: 3 }] })
})

test('two replicas with the same unrepaired damage do not outvote the intact one', async () => {
  const databases = new Databases('a', 'gap', 'gap')
  databases.damaged = [2, 3]
  const found = await databases.check().check(replica, 0, { awaitReplicas: false })
  expect(found).toMatchObject({ same: [1], different: [2, 3], repaired: [] })
  expect(databases.contents.get(1)).toBe('a')
})

test('after two repairs that did not help, only an operator starts another', async () => {
  const databases = new Databases('a', 'a', 'b')
  const check = databases.check()
  const repairedBy = async (awaitReplicas: boolean) =>
    (await check.check(replica, 0, { awaitReplicas })).repaired
  databases.stuck.add(3)
  expect([await repairedBy(false), await repairedBy(false)]).toEqual([[], []])
  databases.stuck.clear()
  expect(await repairedBy(false)).toEqual([])
  expect(findings.rangeStats.at(-1)!.failure).toContain('did not help')
  expect(await repairedBy(true)).toEqual([3])
  databases.contents.set(3, 'b')
  expect(await repairedBy(false)).toEqual([3])
})
