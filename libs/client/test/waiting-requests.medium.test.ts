import { afterEach, expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { Sluice } from '../src/index.js'
import { failure, StubCluster } from './stub-cluster.js'

/** More than may be in flight for one route. */
const COUNT = 70

let stub: StubCluster
let sluice: Sluice
afterEach(async () => {
  await sluice.close({ timeoutMs: 0 })
  await stub.stop()
})

async function start(respond: Parameters<typeof StubCluster.start>[0]): Promise<void> {
  stub = await StubCluster.start(respond)
  sluice = new Sluice(stub.url)
}

test.each<['GET' | 'POST', string, object | undefined]>([
  ['GET', '/consumer/consume?topic=t&consumer_id=1&wait_ms=20000', undefined],
  ['POST', '/consumer/consume', { topic: 't', consumer_id: 1, wait_ms: 20_000 }],
  ['POST', '/consumer/consume?wait_ms=20000', { topic: 't', consumer_id: 1 }],
  ['GET', '/topics/t/jobs/t.1%3A0%3A0?wait_ms=20000', undefined],
  ['POST', '/topics/t/job-changes', { jobs: [], wait_ms: '20000' }],
  ['POST', '/consumer/ack', { ack_ids: ['a'], may_wait: true }],
  ['POST', '/topics/t.dead/redrive', { rate: 1 }],
])('waiting requests for %s %s with %j hold up no other', async (method, path, body) => {
  let isWaiting = true
  await start(() => (isWaiting ? 'silence' : failure('FORBIDDEN')))
  const waiting = Promise.allSettled(Array.from({ length: COUNT }, () => sluice.request(method, path, body)))
  await eventually(() => expect(stub.requests).toHaveLength(COUNT), 20_000)
  isWaiting = false
  await expect(sluice.request(method, path.split('?')[0]!)).rejects.toMatchObject({ code: 'FORBIDDEN' })
  stub.dropConnections()
  await waiting
})

test('topics that wait for more brokers do not hold up the creation of another', async () => {
  let hasBrokers = false
  await start(({ body }) =>
    hasBrokers || body['topic_name'] === 'small' ? {} : failure('NOT_ENOUGH_BROKERS', { retriable: true }),
  )
  const waiting = Array.from({ length: COUNT }, (_, index) =>
    sluice.createTopic(`large-${index}`, { replicationFactor: 5 }),
  )
  expect(await sluice.createTopic('small')).toBe(true)
  hasBrokers = true
  expect(new Set(await Promise.all(waiting))).toEqual(new Set([true]))
})
