import { afterEach, beforeEach, expect, test } from '@jest/globals'
import type { FetchResponse, LeaseResponse } from '@sluice/contracts'
import { DepartedConsumers } from '../../src/retention/departed-consumers.js'
import { batchOf, requestId, SingleReplica } from '../single-replica.js'

let one: SingleReplica

beforeEach(async () => {
  one = await SingleReplica.start()
  await one.usePostgres()
  await one.replica.leader().appends.produce(batchOf(['a', 'b', 'c']))
})
afterEach(() => one.destroy())

const call = (consumerId: number, n: number) => ({
  consumerId,
  requestId: requestId(n),
  attempt: 1,
  messagesMax: 1,
  bytesMax: 100_000,
  lookupOnly: false,
  skipDeleted: true,
})
const fetch = (consumerId: number, n: number, autoAck = true): Promise<FetchResponse> =>
  one.fetches.fetch({ ...call(consumerId, n), autoAck })
const lease = (consumerId: number, n: number): Promise<LeaseResponse> =>
  one.leases.lease({
    ...call(consumerId, n),
    leaseMs: 1000,
    deliveriesMax: 10,
    hasOthers: false,
    order: 'any',
  })

const departed = new DepartedConsumers({
  metadata: () => ({
    wasDeregistered: (id) => one.deregistered.has(id),
    departedConsumerCount: one.deregistered.size,
  }),
})

function forget(): Promise<void> {
  return departed.forget([one.replica], new AbortController().signal)
}

test('a partition deletes the cursors of deregistered consumers only, in its database too', async () => {
  const restart = async (): Promise<readonly number[]> => {
    await one.close()
    await one.open()
    const rows = await one.database.selectFrom('consumer_cursors').select('consumer_id').execute()
    return rows.map((row) => row.consumer_id).sort()
  }
  await fetch(1, 1)
  await lease(2, 2)
  await fetch(3, 3)
  expect(await restart()).toEqual([1, 2, 3])
  one.deregistered.add(1).add(2)
  await forget()
  expect([...one.replica.consumers.ids()]).toEqual([3])
  expect(await restart()).toEqual([3])
  expect([...one.replica.consumers.ids()]).toEqual([3])
  expect((await fetch(3, 4)).from).toBe(1)
})

test('a deregistered consumer receives nothing, instead of starting over', async () => {
  await fetch(1, 1)
  await lease(2, 2)
  one.deregistered.add(1).add(2)
  await forget()
  const rejection = { code: 'CONSUMER_NOT_FOUND', outcome: 'no' }
  // A retry of the last request, and new requests.
  for (const n of [1, 3]) await expect(fetch(1, n)).rejects.toMatchObject(rejection)
  await expect(fetch(1, 4, false)).rejects.toMatchObject(rejection)
  for (const n of [2, 5]) await expect(lease(2, n)).rejects.toMatchObject(rejection)
  expect([...one.replica.consumers.ids()]).toEqual([])
})

test('a cursor that a request in flight recreates is deleted in the next round', async () => {
  await fetch(1, 1)
  await lease(2, 2)
  one.deregistered.add(1).add(2)
  await forget()
  const target = { kind: 'acknowledge', offset: 1 } as const
  await one.fetches.seek({ consumerId: 1, requestId: requestId(3), target })
  // As after a dead letter that was stored meanwhile.
  const messages = [{ requestId: requestId(2), from: 0, to: 1 }]
  await one.leases.settle({ consumerId: 2, settlement: { kind: 'acknowledge' }, messages })
  // A delivery whose response was lost.
  await one.fetches.requeue({ ...call(1, 1), from: 0, orEarlier: false })
  expect([...one.replica.consumers.ids()]).toEqual([1, 2])
  await forget()
  expect([...one.replica.consumers.ids()]).toEqual([])
})
