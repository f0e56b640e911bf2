import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { encodeRecordBatch } from '@sluice/domain'
import { ENDED_TRANSACTIONS_MAX } from '@sluice/partition'
import { LIMITS, SingleReplica } from '../single-replica.js'

const TRANSACTION = {
  transactionalId: 'app',
  producerId: 7n,
  epoch: 0,
  number: 1,
  startedAt: 1,
  timeoutMs: 1000,
}

let one: SingleReplica

beforeEach(async () => {
  one = await SingleReplica.start()
  await one.replica.leader().stepTransaction({ kind: 'begin', transaction: TRANSACTION })
})
afterEach(() => one.destroy())

function produce(baseSequence: number): Promise<unknown> {
  const records = [{ timestamp: 1, key: null, value: null, headers: [] }]
  const batch = encodeRecordBatch({ records, producerId: 7n, producerEpoch: 0, baseSequence })
  return one.replica
    .leader()
    .appends.produce(batch, 'leader', { firstSequence: undefined, transactionalId: 'app' })
}

test('a transactional batch waits for a quorum, and holds trims and long polls from its proposal to its commit', async () => {
  const leader = one.replica.leader()
  const polling = leader.awaitEnd(0, 600_000)
  const producing = produce(0)
  await expect(leader.trim(1)).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
  expect(await producing).toMatchObject({ durability: 'quorum' })
  await produce(1)
  const news = leader.awaitNews(1, 600_000)
  await leader.stepTransaction({ kind: 'commit', transaction: TRANSACTION })
  expect(await polling).toBe(2)
  await news
  await leader.trim(1)
})

test("an ended transaction outlasts another key's churn", async () => {
  await one.replica.leader().stepTransaction({ kind: 'commit', transaction: TRANSACTION })
  await one.close()
  await one.open()
  const leader = one.replica.leader()
  const others = Array.from({ length: ENDED_TRANSACTIONS_MAX }, (_, n) => ({
    ...TRANSACTION,
    producerId: BigInt(100 + n),
    principal: 'key:other',
  }))
  for (const kind of ['begin', 'commit'] as const)
    await Promise.all(others.map((transaction) => leader.stepTransaction({ kind, transaction })))
  const remembers = (id: bigint): boolean => one.replica.committed.transactions!.latest(id) !== undefined
  expect([remembers(7n), remembers(100n)]).toEqual([true, false])
})

test('a transaction survives a restart, and ends on a closed partition with a nearly full disk', async () => {
  await produce(0)
  await one.replica.leader().closePermanently()
  await one.close()
  await one.open({ ...LIMITS, diskShortage: () => 'the disk is nearly full' })
  const transactions = one.replica.committed.transactions!
  const leader = one.replica.leader()
  expect(transactions.open()).toMatchObject([{ ...TRANSACTION, firstOffset: 0 }])
  await expect(produce(1)).rejects.toMatchObject({ code: 'OVERLOADED' })
  await leader.stepTransaction({ kind: 'abort', transaction: TRANSACTION })
  expect([one.replica.stableOffset, transactions.isAborted(7n, 0)]).toEqual([1, true])
  await expect(leader.stepTransaction({ kind: 'begin', transaction: TRANSACTION })).rejects.toMatchObject({
    fault: 'not-open',
  })
})
