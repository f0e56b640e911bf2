import { expect, test } from '@jest/globals'
import { parseProduceRequest } from '@sluice/contracts'
import { RequestOrder } from '../src/produce/request-order.js'

test('remembers the last 4096 requests, however often each was retried', async () => {
  const order = new RequestOrder()
  const request = parseProduceRequest({ producer_id: 1, topic: 'orders', messages: ['a'] })
  for (let id = 1; id <= 10_000; id++)
    for (const isRetry of [false, true])
      order.remember(request, { requestId: String(id), isClientSupplied: true, isRetry }, Promise.resolve())
  const after = (id: number): Promise<void> => order.predecessorWait({ ...request, after: String(id) })!()
  for (const id of [10_000, 10_001 - 4096]) await expect(after(id)).resolves.toBeUndefined()
  for (const id of [1, 10_000 - 4096]) await expect(after(id)).rejects.toMatchObject({ code: 'OUT_OF_ORDER' })
})
