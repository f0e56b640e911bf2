import { expect, test } from '@jest/globals'
import { BrokerError } from '@sluice/domain'
import { encodeLease, PartitionState } from '@sluice/partition'
import { createTestDatabase } from '@sluice/persistence/testing'
import { DIGEST_FORMAT, digestsOf } from '../../src/verification/part-digests.js'
import { compareState, type StateCalls } from '../../src/verification/state-comparison.js'
import { vote } from '../../src/verification/vote.js'
import { filledPartition, PART_NAMES } from '../copying/filled-partition.js'

const digestsAt = (state: PartitionState) => digestsOf(state.capture(0))

/** Compares two equal replicas with a third. */
function compareWith(digest: StateCalls['digest']): ReturnType<typeof compareState> {
  const equal: StateCalls['digest'] = ({ index }) =>
    Promise.resolve({ appliedIndex: index, digests: { a: '1' } })
  const configuration = { voters: [1, 2, 3], votersOutgoing: [], learners: [] }
  return compareState(
    {
      callsOf: (broker) => ({ digest: broker === 3 ? digest : equal }) as StateCalls,
      groupOf: () => ({ log: { lastIndex: 10 }, configuration }) as never,
      keysFromOf: () => 0,
    },
    { groupId: 2 },
  )
}

test.each(PART_NAMES.filter((name) => name !== 'fenced' && name !== 'storedTickets'))(
  'a replica without its %s differs in only that part',
  async (part) => {
    const states = [
      filledPartition(),
      filledPartition(),
      new PartitionState(filledPartition().snapshot((name) => name !== part)),
    ]
    const ballots = (await Promise.all(states.map(digestsAt))).map((digests, broker) => ({ broker, digests }))
    expect(vote(ballots)).toEqual({ parts: [part], same: [0, 1], different: [2], unchecked: [] })
  },
)

test.each([{ priorities: [-5] }, { priority: 4 }, { deliveriesMax: 6 }, { stallsMax: 1 }, { stalls: 2 }])(
  'a replica whose lease has %j differs in its cursors',
  async (change) => {
    const snapshot = filledPartition().snapshot()
    const cursors = snapshot.cursors.map(({ leases = [], ...row }) => ({
      ...row,
      leases: leases.map((lease) => (Object.keys(change)[0]! in lease ? { ...lease, ...change } : lease)),
    }))
    const states = [
      filledPartition(),
      new PartitionState(snapshot),
      new PartitionState({ ...snapshot, cursors }),
    ]
    const ballots = (await Promise.all(states.map(digestsAt))).map((digests, broker) => ({ broker, digests }))
    expect(vote(ballots)).toEqual({ parts: ['cursors'], same: [0, 1], different: [2], unchecked: [] })
  },
)

test('digests change only together with their format', async () => {
  expect(`${DIGEST_FORMAT} ${Object.values(await digestsAt(filledPartition())).join(' ')}`).toBe(
    '3 1:7ec1994f 9:bd94efe4 2:6b72a6ca 0:0 1:8ea809f3 1:216ac1c7 1:5f1031f5 2:aa7dadbf 0:0 1:dfb9710e',
  )
})

test('a state has the same digests after it is loaded from PostgreSQL', async () => {
  const database = await createTestDatabase()
  const { partitions } = database.stores
  try {
    await partitions.flush([filledPartition().drain({ groupId: 2, topic: 'orders', number: 1 })!])
    expect(await digestsAt(new PartitionState(await partitions.load(2)))).toEqual(
      await digestsAt(filledPartition()),
    )
  } finally {
    await database.drop()
  }
})

test('later entries and expiries do not change a capture', async () => {
  const state = filledPartition()
  const captured = state.capture(0)
  const messages = [{ requestId: '2'.repeat(32), from: 1, to: 2 }]
  state.apply(state.appliedIndex + 1, 1, encodeLease({ consumerId: 2, kind: 'acknowledge', messages }))
  state.dedupKeys.expire(Infinity)
  const before = await digestsAt(filledPartition())
  expect(await digestsOf(captured)).toEqual(before)
  expect((await digestsAt(state))['cursors']).not.toBe(before['cursors'])
})

test('hashing a large part yields to the event loop', async () => {
  let hasYielded = false
  setImmediate(() => (hasYielded = true))
  await digestsOf({ cursors: new Int32Array(500_000) })
  expect(hasYielded).toBe(true)
})

test.each([
  ['aa ab ba', 3, [0]],
  ['aa ab', 2, []],
  ['aa ab ac', 3, []],
  ['aa aa ab', 5, []],
])('among %s of %i replicas, the sources of a repair are %j', (states, count, same) => {
  const ballots = states.split(' ').map(([x, y], broker) => ({ broker, digests: { x: x!, y: y! } }))
  const absent = Array.from({ length: count - ballots.length }, (_, i) => ({ broker: 9 + i, reason: 'down' }))
  expect(vote([...ballots, ...absent]).same).toEqual(same)
})

test('an older broker is not compared', async () => {
  expect(
    await compareWith(() => Promise.reject(new BrokerError('UNSUPPORTED_VERSION', 'method 420'))),
  ).toMatchObject({
    same: [1, 2],
    different: [],
    unchecked: [{ broker: 3, reason: 'its version cannot compare state' }],
  })
})

test('a replica that has passed the index, or has expired more keys, is compared again', async () => {
  const found = await compareWith(({ index, keysFrom = 0 }) =>
    Promise.resolve(
      index < 12 || keysFrom < 5
        ? { appliedIndex: 12, keysFrom: 5 }
        : { appliedIndex: index, digests: { a: '2' } },
    ),
  )
  expect(found).toMatchObject({ different: [3], unchecked: [] })
})
