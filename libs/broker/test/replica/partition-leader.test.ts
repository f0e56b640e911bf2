import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { until } from '@sluice/foundation/testing'
import { type NodeId, Role } from '@sluice/raft'
import type { PartitionLeader } from '../../src/replica/partition-replica.js'
import { batchOf, LIMITS, requestId, SingleReplica } from '../single-replica.js'

const NOT_LEADER = { code: 'NOT_LEADER', outcome: 'no' }
const VOTE_RESPONSE = 4
const SOURCE = { id: 'outbox', position: 1, token: 'a' }
const TRANSACTION = { transactionalId: 'app', producerId: 7n, epoch: 0, number: 1 }

const CALLS: Readonly<Record<string, (leader: PartitionLeader) => unknown>> = {
  projection: (leader) => leader.projection,
  holds: (leader) => leader.holds,
  jobWatchers: (leader) => leader.jobWatchers,
  proposedLeases: (leader) => leader.proposedLeases(1),
  updateConsumer: (leader) => leader.updateConsumer({ kind: 'forget', consumerId: 1 }),
  trim: (leader) => leader.trim(1),
  compact: (leader) => leader.compact(batchOf(['a'])),
  closePermanently: (leader) => leader.closePermanently(),
  stepTransaction: (leader) => leader.stepTransaction({ kind: 'abort', transaction: TRANSACTION }),
  barrier: (leader) => leader.barrier(),
  appliedTo: (leader) => leader.appliedTo(0),
  awaitEnd: (leader) => leader.awaitEnd(1, 1),
  awaitNews: (leader) => leader.awaitNews(1, 1),
  onAdvance: (leader) => leader.onAdvance(() => undefined),
  produce: ({ appends }) => appends.produce(batchOf(['b'])),
  resolveKeys: ({ appends }) => appends.resolveKeys([requestId(1)]),
  findDedupKeys: ({ appends }) => appends.findDedupKeys(new Uint8Array(16), () => []),
  findIdempotencyKeys: ({ appends }) => appends.findIdempotencyKeys([requestId(1)]),
  advanceSource: ({ appends }) => appends.advanceSource(SOURCE),
  removeSource: ({ appends }) => appends.removeSource(SOURCE.id),
  addTickets: ({ appends }) => appends.addTickets([]),
}

let one: SingleReplica
let first: PartitionLeader

beforeEach(async () => {
  one = await SingleReplica.start()
  first = one.replica.leader()
  await first.appends.produce(batchOf(['a']))
})
afterEach(() => one.destroy())

function stepDown(): void {
  one.replica.stateChanged({ role: Role.FOLLOWER, term: one.replica.term + 1, leader: 2 as NodeId })
}

/** A message from a later term makes Raft step down. As the only voter, it then wins the next election. */
function startElection(): void {
  const { group, term } = one.replica
  const unused = { index: 0, logTerm: 0, commit: 0, reject: true, hint: 0, hintTerm: 0, context: 0, count: 0 }
  group.receive({ ...unused, kind: VOTE_RESPONSE, from: 2 as NodeId, to: 1 as NodeId, term: term + 1 }, [])
}

async function leadAgain(): Promise<void> {
  const before = one.replica.leader()
  startElection()
  await until(() => !before.isCurrent && one.replica.isLeading, 10_000)
}

test.each<[string, () => void | Promise<void>]>([
  ['is a follower', stepDown],
  ['is closed', () => one.replica.close()],
  ['leads again', leadAgain],
])('the leader of an earlier term rejects every call while its replica %s', async (_state, endTerm) => {
  await endTerm()
  const propose = jest.spyOn(one.replica.group, 'propose')
  for (const [name, call] of Object.entries(CALLS)) {
    const error = await Promise.resolve(first)
      .then(call)
      .catch((thrown: unknown) => thrown)
    expect({ [name]: error }).toMatchObject({ [name]: NOT_LEADER })
  }
  expect(propose).not.toHaveBeenCalled()
})

test('a replica that leads again has a new leader, which continues after the committed messages', async () => {
  await leadAgain()
  expect(await one.replica.leader().appends.produce(batchOf(['b']))).toMatchObject({ baseOffset: 1 })
})

test('the end of a term fails its writes with an unknown outcome, ends its waits, and names the new leader', async () => {
  const calls = [first.appends.produce(batchOf(['b'])), first.barrier(), first.awaitEnd(1, 600_000)]
  stepDown()
  expect(await Promise.allSettled(calls)).toMatchObject(
    ['unknown', 'no', 'no'].map((outcome) => ({ reason: { code: 'NOT_LEADER', outcome, leaderId: 2 } })),
  )
  expect(() => one.replica.leader()).toThrow('this broker is not the leader of orders.1')
})

test('a confirmation waits until a new leader has applied the first entry of its term', async () => {
  const { replica } = one
  const elected = Promise.withResolvers<Promise<PartitionLeader>[]>()
  const stateChanged = replica.stateChanged.bind(replica)
  jest.spyOn(replica, 'stateChanged').mockImplementation((state) => {
    stateChanged(state)
    if (state.role === Role.LEADER) queueMicrotask(() => elected.resolve([replica.confirmedLeader()]))
  })
  startElection()
  const [confirming] = await elected.promise
  expect(replica.isLeading).toBe(false)
  expect((await confirming)!.isCurrent).toBe(true)
})

test('a fetch that waits for the database while leadership is lost and regained delivers nothing', async () => {
  await one.flushed()
  await one.close()
  await one.open({ ...LIMITS, recentBytesMax: 0 })
  const read = one.stores.batches.read.bind(one.stores.batches)
  jest.spyOn(one.stores.batches, 'read').mockImplementationOnce(async (...range) => {
    await leadAgain()
    return read(...range)
  })
  const request = { consumerId: 1, requestId: requestId(1), attempt: 1, messagesMax: 1, bytesMax: 1000 }
  await expect(
    one.fetches.fetch({ ...request, autoAck: true, lookupOnly: false, skipDeleted: false }),
  ).rejects.toMatchObject(NOT_LEADER)
  expect(one.replica.consumers.countUnread(1)).toBe(1)
})
