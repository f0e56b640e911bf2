import { expect, test } from '@jest/globals'
import type { LeasedPart } from '@sluice/contracts'
import {
  BrokerError,
  encodeRecordBatch,
  type GroupId,
  stampBatch,
  toOffset,
  type TopicName,
} from '@sluice/domain'
import { ManualClock } from '@sluice/foundation/testing'
import type { ConsumerInfo, PartitionInfo } from '@sluice/metadata'
import { DeliveryCounts } from '../src/consume/delivery-counts.js'
import { Pass } from '../src/consume/pass.js'
import { ServedPartitions } from '../src/consume/served-partitions.js'
import { SuspectPartitions } from '../src/consume/suspect-partitions.js'
import type { LeasedMessage } from '../src/leases/leased-message.js'
import type { ModeParts } from '../src/modes/mode.js'
import { timeOrdered } from '../src/modes/time-ordered.js'

/** What a partition has: the time of each message, and how often it was delivered. */
type Held = readonly { readonly time: number; readonly deliveries?: number }[]

const partition = (number: number): PartitionInfo => ({
  groupId: number as GroupId,
  topic: 'a' as TopicName,
  number,
  name: `a.${number}`,
  replicas: [],
  bootstrapMembers: [],
  moveId: 0,
  departing: [],
  departed: [],
  createdAt: 0,
})

function batchAt(offset: number, time: number): Uint8Array {
  const batch = encodeRecordBatch({
    records: [{ timestamp: time, key: null, value: Buffer.from(String(time)), headers: [] }],
  })
  stampBatch(batch, toOffset(offset), 1)
  return batch
}

/** A round over partitions that hold messages; `undefined` is one that does not respond, `taken` has other workers' messages. */
async function round(
  held: readonly (Held | undefined)[],
  {
    messagesMax = 10,
    newest = 0,
    taken = [] as readonly number[],
    skews = [] as readonly number[],
    ageMs = 500,
  } = {},
) {
  const clock = new ManualClock()
  let hasChosen = false
  const leaseClient: Pick<ModeParts['leaseClient'], 'arrivals' | 'leaseChosen'> = {
    arrivals: (groupId) => {
      const messages = held[groupId - 1]
      if (messages === undefined)
        return Promise.reject(new BrokerError('NO_QUORUM', 'gone', { outcome: 'no' }))
      const all = messages.map(({ time, deliveries = 0 }, offset) => ({
        offset,
        appendedAt: 100,
        time,
        deliveries,
        size: 1,
      }))
      // Others take them while this round chooses.
      const arrivals = all.filter(({ time }) => !hasChosen || !taken.includes(time))
      const now = clock.now() + (skews[groupId - 1] ?? 0)
      return Promise.resolve({
        arrivals: arrivals.map((one) => ({ ...one, appendedAt: now - ageMs })),
        completeTo: now,
        newest,
        now,
      })
    },
    leaseChosen: (groupId, { ranges }) => {
      hasChosen = true
      const offsets = ranges.flatMap(({ from, to }) => Array.from({ length: to - from }, (_, i) => from + i))
      const given = offsets.filter((offset) => !taken.includes(held[groupId - 1]![offset]!.time))
      const parts = given.map((from): LeasedPart => {
        const { deliveries = 0 } = held[groupId - 1]![from]!
        return { from, to: from + 1, deliveries: deliveries + 1, deliveredAt: [], error: '' }
      })
      const batches = given.map((offset) => batchAt(offset, held[groupId - 1]![offset]!.time))
      return Promise.resolve({ parts, skipped: 0, lastWaits: false, batches })
    },
  }
  const all = held.map((_, i) => partition(i + 1))
  const dead: LeasedMessage[] = []
  const parts = {
    leaseClient,
    directory: { partitions: () => all, freshPartitions: () => Promise.resolve(all) },
    deadLetters: {
      move: (_consumer, _requestId, letters) => Promise.resolve(void dead.push(...letters)),
    } satisfies ModeParts['deadLetters'],
    counts: new DeliveryCounts(),
    served: new ServedPartitions(),
    suspects: new SuspectPartitions(clock),
    clock,
    limits: { timeoutMs: 1000, partitionTimeoutMs: 100 },
  } as unknown as ModeParts
  const leases = { leaseMs: 1000, deliveriesMax: 3, windowMs: 50 }
  const pass = new Pass(
    parts,
    {
      consumer: { id: 1, topic: 'a', ack: 'each', leases } as ConsumerInfo,
      requestId: '1'.repeat(32),
      attempt: 1,
      messagesMax,
      member: undefined,
      isRetry: false,
      caller: { gone: false, isThere: () => Promise.resolve(true) },
      startedMs: clock.monotonic(),
      pushed: undefined,
    },
    { bytesMax: 10_000, waitedMs: 0, fill: () => undefined },
  )
  const { receipt, heldMs } = await timeOrdered(parts, pass)
  const { messages, failure } = pass
  return { messages, failure, receipt, heldMs, dead, lateCount: parts.counts.lateMessages }
}

const told = ({ messages }: Pick<Pass, 'messages'>): readonly (readonly [string, boolean])[] =>
  (JSON.parse(`[${messages.bytes.toString()}]`) as { message: string; late?: boolean }[]).map(
    ({ message, late = false }) => [message, late] as const,
  )

test('merges the partitions, and marks late messages', async () => {
  const made = await round([[{ time: 30 }, { time: 10 }], [{ time: 20 }]], { newest: 15 })
  expect(told(made)).toEqual([
    ['10', true],
    ['20', false],
    ['30', false],
  ])
  expect(made.lateCount).toBe(1)
  expect(made.receipt).toMatchObject({ raftGroupIds: [1, 2] })
})

test('omits messages that other workers leased meanwhile, and a partition that does not respond', async () => {
  const made = await round([[{ time: 10 }, { time: 20 }], undefined, [{ time: 15 }]], { taken: [10] })
  expect(told(made)).toEqual([
    ['15', false],
    ['20', false],
  ])
  expect(made.failure).toMatchObject({ code: 'NO_QUORUM' })
})

test('holds messages by their age, whatever the clocks of the leaders say', async () => {
  const held = [[{ time: 20 }], [{ time: 10 }]]
  const skews = [0, -3_600_000]
  expect(told(await round(held, { skews }))).toEqual([
    ['10', false],
    ['20', false],
  ])
  const young = await round(held, { skews, ageMs: 0 })
  expect([told(young), young.heldMs]).toEqual([[], 51])
})

test('chooses again when other workers leased all its choices', async () => {
  const made = await round([[{ time: 10 }, { time: 20 }, { time: 30 }]], { messagesMax: 2, taken: [10, 20] })
  expect(told(made)).toEqual([['30', false]])
})

test('the last delivery of a message comes alone, and one that failed too often is a dead letter', async () => {
  const first = await round([[{ time: 10 }, { time: 20, deliveries: 2 }, { time: 30 }]])
  expect(told(first)).toEqual([['10', false]])
  const second = await round([[{ time: 20, deliveries: 2 }, { time: 30 }]])
  expect(told(second)).toEqual([['20', false]])
  const third = await round([[{ time: 20, deliveries: 3 }, { time: 30 }]])
  expect(told(third)).toEqual([['30', false]])
  expect(third.dead).toMatchObject([{ record: { timestamp: 20 } }])
})
