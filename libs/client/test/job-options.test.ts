import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { Sluice } from '../src/index.js'
import { jobOptionFields } from '../src/publish/job-options.js'
import { createTestMessage } from '../src/testing/index.js'
import { placesOf, StubCluster } from './stub-cluster.js'

let stub: StubCluster
let sluice: Sluice
let warnings: unknown[]

beforeEach(async () => {
  warnings = []
  jest.spyOn(process, 'emitWarning').mockImplementation((text) => void warnings.push(text))
  stub = await StubCluster.start((request) =>
    'messages' in request.body ? placesOf(request) : { producer_id: 1 },
  )
  sluice = new Sluice(stub.url)
})
afterEach(async () => {
  jest.restoreAllMocks()
  await sluice.close()
  await stub.stop()
})

test('an invalid priority is not sent, and causes one warning', async () => {
  for (const priority of ['high', '5', 1.5, Number.NaN, 2 ** 31]) await sluice.publish('t', '', { priority })
  expect(stub.of('/producer/produce').map(({ body }) => body['messages'])).toEqual(
    new Array(5).fill([{ message: '' }]),
  )
  expect(warnings).toEqual([expect.stringMatching(/ignores an invalid "priority".*high/)])
})

test.each<object>([
  { maxDeliveries: 0 },
  { maxDeliveries: 101 },
  { retryDelayMs: Number.NaN },
  { retryBackoff: true },
  { backoffMs: 0 },
  { backoffMs: 1, retryDelayMs: 1 },
])('%j is rejected, and nothing is sent', async (options) => {
  const invalid = { code: 'INVALID_MESSAGE' }
  await expect(sluice.publish('t', '', options)).rejects.toMatchObject(invalid)
  await expect(sluice.schedule('t', 's', { every: 1000, ...options })).rejects.toMatchObject(invalid)
  expect(stub.requests).toEqual([])
})

test('the getters of a class are options, except those of a received message', () => {
  class Urgent {
    readonly #priority = 3
    get priority(): number {
      return this.#priority
    }
  }
  const caller = { method: 'publish()' }
  const received: object = createTestMessage('a')
  expect(jobOptionFields(new Urgent(), caller)).toEqual({ priority: 3 })
  expect(jobOptionFields(received, caller)).toBeUndefined()
})

test("a row's limit may be a string of digits, and only warns if it is out of range", () => {
  const rows: object[] = [{ maxDeliveries: '1' }, { maxDeliveries: '101' }, { maxDeliveries: 0 }]
  expect(rows.map((row) => jobOptionFields(row, { method: 'A row', isRow: true }))).toEqual([
    { max_deliveries: 1 },
    undefined,
    undefined,
  ])
  expect(warnings).toHaveLength(1)
})

test('the error for backoffMs on a listed schedule has advice that works', () => {
  const changed = { retryDelayMs: 1000, backoffMs: 5000 }
  const caller = { method: 'schedule()' }
  expect(() => jobOptionFields(changed, caller)).toThrow('retryDelayMs: undefined')
  expect(jobOptionFields({ ...changed, retryDelayMs: undefined }, caller)).toMatchObject({
    retry_delay_ms: 5000,
  })
})
