import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { encodeRecordBatch, withAppendTime } from '@sluice/domain'
import { REMEMBERED_PRODUCERS_MAX } from '@sluice/partition'
import { aliasOf } from '../../src/kafka/transactions/producer-id.js'
import { LIMITS, SingleReplica } from '../single-replica.js'

let one: SingleReplica

beforeEach(async () => {
  one = await SingleReplica.start()
})
afterEach(() => one.destroy())

async function restartAt(level: number): Promise<void> {
  await one.close()
  await one.open({ ...LIMITS, featureLevel: () => level })
}

function produce(baseSequence: number, principal = 'key:own', id = 7): Promise<unknown> {
  const producerId = BigInt(id)
  // A producer with a higher id counts as more recent.
  const records = withAppendTime([{ timestamp: id, key: null, value: null, headers: [] }])
  const batch = encodeRecordBatch({ records, producerId, producerEpoch: 0, baseSequence })
  const writer = { firstSequence: undefined, principal, alias: aliasOf(producerId, principal) }
  return one.replica.leader().appends.produce(batch, 'quorum', writer)
}

const storedIds = (): bigint[] => Array.from(one.replica.committed.sequenceRows(), (row) => row.producerId)

test("a producer's sequence continues when the level is raised, also on a leader that learns of it late", async () => {
  await restartAt(6)
  await produce(0)
  expect(storedIds()).toEqual([7n])
  await restartAt(7)
  await expect(produce(2)).rejects.toMatchObject({ code: 'STALE_SEQUENCE' })
  await produce(1)
  await restartAt(6)
  await produce(2)
  await restartAt(7)
  for (const sequence of [0, 1, 2])
    expect(await produce(sequence)).toMatchObject({ duplicate: true, baseOffset: sequence })
  for (let sequence = 3; sequence < 9; sequence++) await produce(sequence)
  await expect(produce(1)).rejects.toMatchObject({ code: 'STALE_SEQUENCE' })
  expect(one.replica.nextOffset).toBe(9)
})

test("a retry is recognised after another key's churn and a restart", async () => {
  await restartAt(7)
  await produce(0)
  const churn = (from: number): Promise<unknown> =>
    Promise.all(Array.from({ length: REMEMBERED_PRODUCERS_MAX }, (_, n) => produce(0, 'key:other', from + n)))
  await churn(1000)
  await restartAt(7)
  await churn(2000)
  expect(storedIds()).toHaveLength(REMEMBERED_PRODUCERS_MAX)
  expect(await produce(0)).toMatchObject({ duplicate: true, baseOffset: 0 })
})

test('an alias has the value that it always had', () => {
  expect(aliasOf(7n, 'admin')).toBe(5593897570287861893n)
})
