import { format } from 'node:util'
import { afterEach, expect, jest, test } from '@jest/globals'
import { Sluice } from '../src/index.js'
import { StubCluster } from './stub-cluster.js'

let stub: StubCluster
let sluice: Sluice
afterEach(async () => {
  await sluice.close()
  await stub.stop()
  jest.restoreAllMocks()
})

test.each([
  ['job id t.1:7:9', {}],
  ['job id delayed-id', { receipt_id: 'delayed-id' }],
  ['job "welcome", id t.1:7:9', { headers: { name: 'welcome', type: 'mail' } }],
  ['job "mail", id t.1:7:9', { headers: { type: 'mail' } }],
  ['job "5%c\\n", id t.1:7:9', { headers: { name: '5%c\n' } }],
  [`job "${'n'.repeat(100)}", id t.1:7:9`, { headers: { name: 'n'.repeat(1000) } }],
])('without onError, a failure is logged with its attempt as %s', async (job, fields) => {
  const message = { partition: 't.1', offset: 7, timestamp: 9, message: '', ack_id: 'a', delivery_count: 2 }
  stub = await StubCluster.start(({ path, body }, nth) => {
    if (path !== '/consumer/consume')
      return { consumer_id: 7, settings: { lease_ms: 86_400_000, deliveries_max: 5, order: 'any' } }
    if (nth === 1) return { messages: [{ ...message, ...fields }] }
    return body['wait_ms'] === 0 ? { messages: [] } : 'silence'
  })
  sluice = new Sluice(stub.url)
  const logged = new Promise<string>((resolve) => {
    jest.spyOn(console, 'error').mockImplementation((...parts: unknown[]) => resolve(format(...parts)))
  })
  void sluice.work('t', () => Promise.reject(new Error('boom')))
  expect((await logged).split('\n')[0]).toBe(
    `Sluice: the handler failed for the message at offset 7 of t.1 (${job}, attempt 2 of 5): Error: boom`,
  )
})
