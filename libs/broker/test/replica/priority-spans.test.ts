import { afterEach, expect, test } from '@jest/globals'
import { encodeRecordBatch, jobOptionHeaders, PRIORITY_HEADER } from '@sluice/domain'
import { LIMITS, SingleReplica } from '../single-replica.js'

let single: SingleReplica

afterEach(() => single.destroy())

function batchWith(...priorities: readonly number[]): Uint8Array {
  const value = Buffer.from(PRIORITY_HEADER)
  return encodeRecordBatch({
    records: priorities.map((priority) => ({
      timestamp: 1,
      key: value,
      value,
      headers: jobOptionHeaders({ priority }),
    })),
  })
}

test('only a batch with a priority gets a span, which the leader sees before it is committed', async () => {
  single = await SingleReplica.start(LIMITS)
  const leader = single.replica.leader()
  const spans = () => [leader.projection, single.replica.committed].map((view) => view.nextPrioritySpan(0))
  await leader.appends.produce(batchWith(0, 0))
  const span = { from: 2, to: 5 }
  const produced = leader.appends.produce(batchWith(0, 0, -1))
  expect(spans()).toEqual([span, undefined])
  await produced
  expect(spans()).toEqual([span, span])
  await leader.trim(5)
  expect(spans()).toEqual([undefined, undefined])
})
