import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { encodeRecordBatch, withAppendTime } from '@sluice/domain'
import { REMEMBERED_PRODUCERS_MAX } from '@sluice/partition'
import { aliasOf } from '../../src/kafka/transactions/producer-id.js'
import { SingleReplica } from '../single-replica.js'

let one: SingleReplica

beforeEach(async () => {
  one = await SingleReplica.start()
})
afterEach(() => one.destroy())

async function restart(): Promise<void> {
  await one.close()
  await one.open()
}

function batchOf(baseSequence: number, id = 7): Uint8Array {
  // A producer with a higher id counts as more recent.
  const records = withAppendTime([{ timestamp: id, key: null, value: null, headers: [] }])
  return encodeRecordBatch({ records, producerId: BigInt(id), producerEpoch: 0, baseSequence })
}

function produce(baseSequence: number, principal = 'key:own', id = 7): Promise<unknown> {
  const writer = { firstSequence: undefined, principal, alias: aliasOf(BigInt(id), principal) }
  return one.replica.leader().appends.produce(batchOf(baseSequence, id), 'quorum', writer)
}

const storedIds = (): bigint[] => Array.from(one.replica.committed.sequenceRows(), (row) => row.producerId)

test("a producer's sequence that was stored without an alias continues", async () => {
  await one.replica.leader().appends.produce(batchOf(0), 'quorum', { firstSequence: undefined })
  expect(storedIds()).toEqual([7n])
  await restart()
  await expect(produce(2)).rejects.toMatchObject({ code: 'STALE_SEQUENCE' })
  await produce(1)
  await restart()
  await produce(2)
  await restart()
  for (const sequence of [0, 1, 2])
    expect(await produce(sequence)).toMatchObject({ duplicate: true, baseOffset: sequence })
  for (let sequence = 3; sequence < 9; sequence++) await produce(sequence)
  await expect(produce(1)).rejects.toMatchObject({ code: 'STALE_SEQUENCE' })
  expect(one.replica.nextOffset).toBe(9)
})

test("a retry is recognised after another key's churn and a restart", async () => {
  await produce(0)
  const churn = (from: number): Promise<unknown> =>
    Promise.all(Array.from({ length: REMEMBERED_PRODUCERS_MAX }, (_, n) => produce(0, 'key:other', from + n)))
  await churn(1000)
  await restart()
  await churn(2000)
  expect(storedIds()).toHaveLength(REMEMBERED_PRODUCERS_MAX)
  expect(await produce(0)).toMatchObject({ duplicate: true, baseOffset: 0 })
})

test('an alias has the value that it always had', () => {
  expect(aliasOf(7n, 'admin')).toBe(5593897570287861893n)
})
