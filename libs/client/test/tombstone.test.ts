import { afterEach, expect, test } from '@jest/globals'
import { Sluice, type StandardSchema } from '../src/index.js'
import { placesOf, StubCluster } from './stub-cluster.js'

const ANY: StandardSchema = { '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } }

let stub: StubCluster
afterEach(() => stub.stop())

test("a typed topic's null is a tombstone, also with a delay and in a schedule", async () => {
  const sent: unknown[] = []
  stub = await StubCluster.start((request) => {
    const { body } = request
    if ('cron' in body) sent.push(body)
    if (!('messages' in body)) return { producer_id: 1 }
    sent.push(...(body['messages'] as unknown[]))
    return placesOf(request)
  })
  const topic = new Sluice(stub.url).topic('t', ANY, { tombstones: true })
  await Promise.all([topic.publish(null, { key: 'a' }), topic.publish(null, { key: 'b', delayMs: 1 })])
  await topic.schedule('s', { cron: '@daily', key: 'c' }, null)
  expect(sent).toMatchObject(['a', 'b', 'c'].map((key) => ({ key, message: '', tombstone: true })))
})
