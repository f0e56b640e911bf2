import { expect, test } from '@jest/globals'
import { Delivery, type DeliveryOwner } from '../src/consume/held/delivery.js'
import { StubCluster } from './stub-cluster.js'

test.each<[Delivery['state'][], string]>([
  [['running', 'acked', 'nacked'], 'a delivery never moves from acked to nacked'],
  [['running', 'released', 'prefetched'], 'a delivery never moves from released to prefetched'],
])('a delivery that becomes %j fails its test, but the library does not throw', async (states, violation) => {
  const stub = await StubCluster.start(() => ({}))
  const fields = { partition: 't.1', offset: 0, timestamp: 0 }
  const delivery = new Delivery({ topic: 't' } as DeliveryOwner, fields, false)
  for (const state of states) delivery.moveTo(state)
  await expect(stub.stop()).rejects.toThrow(violation)
  expect(delivery.state).toBe(states.at(-1))
})
