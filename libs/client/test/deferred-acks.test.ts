import { afterEach, expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { Sluice } from '../src/index.js'
import { StubCluster } from './stub-cluster.js'

let stub: StubCluster
let sluice: Sluice
afterEach(async () => {
  await sluice.close({ timeoutMs: 0 })
  await stub.stop()
})

test('an unconfirmed deferred ack does not hold back the next', async () => {
  const messages = ['a', 'b'].map((id, offset) => ({ partition: 't.1', offset, message: id, ack_id: id }))
  const settings = { lease_ms: 30_000, deliveries_max: 5, order: 'any' }
  const acks: string[] = []
  stub = await StubCluster.start(({ path, body }, nth) => {
    if (path === '/consumer/consume') return nth === 2 ? 'silence' : { messages: nth === 1 ? messages : [] }
    if (path !== '/consumer/ack') return { consumer_id: 7, settings }
    acks.push(String(body['ack_ids']) + (body['may_wait'] === true ? ' may wait' : ''))
    return body['may_wait'] === true ? 'silence' : {}
  })
  sluice = new Sluice(stub.url)
  const errors: unknown[] = []
  void sluice.work('t', { concurrency: 8, onError: (error) => errors.push(error) }, async ({ text }) => {
    await eventually(() => expect(stub.of('/consumer/consume')).toHaveLength(2))
    if (text === 'b') await eventually(() => expect(acks).toHaveLength(1))
  })
  await eventually(() => expect(acks).toEqual(['a may wait', 'b']))
  expect(errors).toEqual([])
})
