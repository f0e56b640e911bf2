import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { Sluice } from '../src/index.js'
import { jobOptionFields } from '../src/publish/job-options.js'
import { createTestMessage } from '../src/testing/index.js'
import { placesOf, StubCluster } from './stub-cluster.js'

let stub: StubCluster
let sluice: Sluice

beforeEach(async () => {
  stub = await StubCluster.start((request) =>
    'messages' in request.body ? placesOf(request) : { producer_id: 1 },
  )
  sluice = new Sluice(stub.url)
})
afterEach(async () => {
  await sluice.close()
  await stub.stop()
})

test.each<object>([
  { priority: 'high' },
  { priority: '5' },
  { priority: 1.5 },
  { priority: 2 ** 31 },
  { maxDeliveries: 0 },
  { maxDeliveries: 101 },
  { retryDelayMs: Number.NaN },
  { retryBackoff: true },
  { backoffMs: 0 },
  { backoffMs: 1, retryDelayMs: 1 },
])('%j is rejected, and nothing is sent', async (options) => {
  const invalid = { code: 'INVALID_MESSAGE' }
  await expect(sluice.publish('t', '', options)).rejects.toMatchObject(invalid)
  await expect(sluice.publishAll('t', [{ value: '', ...options }])).rejects.toMatchObject(invalid)
  await expect(sluice.schedule('t', 's', { every: 1000, ...options })).rejects.toMatchObject(invalid)
  expect(stub.requests).toEqual([])
})

test('the getters of a class are options', () => {
  class Urgent {
    readonly #priority = 3
    get priority(): number {
      return this.#priority
    }
  }
  expect(jobOptionFields(new Urgent())).toEqual({ priority: 3 })
})

test('a received message is not taken for options', async () => {
  const received: object = createTestMessage('a')
  await expect(sluice.publish('t', '', received)).rejects.toThrow('has no option "topic"')
})

test('the error for backoffMs on a listed schedule has advice that works', () => {
  const changed = { retryDelayMs: 1000, backoffMs: 5000 }
  expect(() => jobOptionFields(changed)).toThrow('retryDelayMs: undefined')
  expect(jobOptionFields({ ...changed, retryDelayMs: undefined })).toMatchObject({
    retry_delay_ms: 5000,
  })
})
