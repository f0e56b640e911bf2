import { describe, expect, test } from '@jest/globals'
import type { Settlement } from '@sluice/contracts'
import { systemClock } from '@sluice/foundation'
import { DEFAULT_SETTINGS, type MetadataCommand, MetadataState } from '@sluice/metadata'
import { AttemptOutcomes } from '../../src/delivery/groups/attempt-outcomes.js'
import { PacedScan } from '../../src/replica/paced-scan.js'
import { reportedGroups } from '../../src/rpc/reported-groups.js'

describe('the outcomes of attempts', () => {
  const ACK = { kind: 'acknowledge' } as const
  const NACK = { kind: 'nack', afterMs: 0, error: '' } as const
  type Step = readonly [Settlement, offset: number, lease?: object]

  /** Settles one message per millisecond, each delivered in the same millisecond. */
  function recorded(steps: readonly Step[]): AttemptOutcomes {
    const outcomes = new AttemptOutcomes()
    for (const [i, [settlement, from, more]] of steps.entries()) {
      const range = { requestId: 'a', from, to: from + 1 }
      const lease = {
        ...range,
        state: 'leased',
        until: 0,
        deliveries: 1,
        deliveredAt: [i + 1],
        ...more,
      } as const
      outcomes.record(
        { raftGroupId: 1, consumerId: 1, settlement, messages: [range] },
        { find: () => lease },
        i + 1,
      )
    }
    return outcomes
  }

  test.each<[string, Step, Step, number]>([
    ['different messages count separately', [NACK, 0], [NACK, 1], 2],
    ['the retries of a message count once', [NACK, 0], [NACK, 0], 1],
    ['a success ends the failures', [NACK, 0], [ACK, 1], 0],
    ['the ack of a dead letter is a failure', [NACK, 0], [ACK, 1, { isDead: true }], 2],
    ['an ack without the lease is no success', [NACK, 0], [ACK, 1, { requestId: 'b' }], 1],
    ['a release is no failure', [NACK, 0], [{ kind: 'release' }, 1], 1],
    [
      'a message from before the last success does not count',
      [ACK, 1],
      [NACK, 0, { deliveredAt: [1, 2] }],
      0,
    ],
  ])('%s', (_name, first, second, count) => {
    expect(recorded([first, second]).stats(1, 9)!.failures?.deliveryAgesMs ?? []).toHaveLength(count)
  })

  test('are bounded, and are dropped with their consumer', () => {
    const outcomes = recorded(Array.from({ length: 100 }, (_, i) => [NACK, i]))
    expect(outcomes.stats(1, 100)!.failures).toEqual({
      firstAgeMs: 99,
      lastAgeMs: 0,
      deliveryAgesMs: [0, 1, 2],
    })
    outcomes.retain(() => false)
    expect(outcomes.stats(1, 100)).toBeUndefined()
  })
})

test.each([
  { isBrief: true, partitions: 1, idleCount: 1000 },
  { isBrief: true, partitions: 100, idleCount: 100 },
  { isBrief: false, partitions: 1, idleCount: 3000 },
  { isBrief: false, partitions: 100, idleCount: 999 },
])('3000 abandoned groups leave room for a live one: %j', async ({ isBrief, partitions, idleCount }) => {
  const now = 1_800_000_000_000
  const liveId = 1500
  const topic = 'jobs'
  const state = new MetadataState()
  const apply = (command: MetadataCommand) => state.apply(state.version + 1, command)
  const brokers = [{ id: 1, host: '127.0.0.1', port: 7001, uuid: '' }]
  apply({ kind: 'bootstrap', at: 1, clusterId: 'c', brokers, settings: DEFAULT_SETTINGS })
  apply({ kind: 'create-topic', at: 1, topic, partitions })
  for (let id = 1; id <= 3001; id++) {
    const at = id === liveId ? now : id
    apply({
      kind: 'register-consumer',
      at,
      topic,
      start: 'earliest',
      ack: 'auto',
      autoOffsetReset: 'earliest',
    })
    apply({ kind: 'name-consumer', at, id, topic, groupName: `g${id}` })
  }
  const ledCounts = new Map([[topic, partitions]])
  const { byTopic, omitted } = await new PacedScan(systemClock, () =>
    reportedGroups(state, { isBrief, now, ledCounts }),
  ).read()
  expect(byTopic.get(topic)!.slice(0, 2)).toEqual([liveId, 3001])
  expect(byTopic.get(topic)).toHaveLength(1 + idleCount)
  expect(omitted).toEqual({ idle: 3000 - idleCount, live: 0 })
})
