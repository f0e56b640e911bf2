import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { groupSettings } from '@sluice/domain'
import { Sluice, type SubscribeOptions } from '../src/index.js'
import { failure, registered, StubCluster } from './stub-cluster.js'

let stub: StubCluster
let sluice: Sluice
beforeEach(async () => {
  stub = await StubCluster.start((request) =>
    request.path === '/consumer/consume' ? failure('OFFSET_OUT_OF_RANGE') : registered(request),
  )
  sluice = new Sluice(stub.url)
})
afterEach(() => stub.stop())

async function registrationWith(options: SubscribeOptions): Promise<unknown> {
  await expect(sluice.subscribe('t', options).next()).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
  return stub.of('/consumer/register')[0]!.body
}

test('maxDeliveries is sent as max_deliveries', async () => {
  expect(await registrationWith({ group: 'g', maxDeliveries: 3 })).toEqual({
    topic_name: 't',
    group: 'g',
    ack: 'each',
    max_deliveries: 3,
  })
})

test('every group setting that a worker can set has an option, which is validated and sent as its API field', async () => {
  const options: SubscribeOptions = {
    autoOffsetReset: 'none',
    leaseMs: 1000,
    maxDeliveries: 2,
    deadLetterTopic: 'd',
    onDeadLetter: 'block',
    retryDelayMs: 3,
    retryBackoff: 'fixed',
    retryDelayMaxMs: 4,
    retryJitter: true,
    order: 'fair',
    windowMs: 5,
    rateLimit: 6,
    keyConcurrency: 7,
    keyRateLimit: 8,
    resultRetentionMs: 9000,
    filter: { key: { not: ['a', { prefix: 'b' }] } },
    expiredRetentionMs: 9500,
    maxStalls: 0,
  }
  const body = await registrationWith(options)
  const settings = groupSettings().filter(({ needsAdmin }) => needsAdmin !== true)
  expect(Object.keys(options)).toHaveLength(settings.length)
  for (const [i, [name, value]] of Object.entries(options).entries()) {
    const { field, type } = settings[i]!
    const subscribeWith = (given: unknown) => () => sluice.subscribe('t', { [name]: given })
    expect(body).toHaveProperty(field === 'deliveries_max' ? 'max_deliveries' : field, value)
    expect(subscribeWith(-1)).toThrow(
      `${name} must be ${'min' in type ? `an integer from ${type.min} to ${type.max},` : ''}`,
    )
  }
})

test.each([{}, { group: 'g' }])('autoOffsetReset is sent for a consumer with %j', async (options) => {
  expect(await registrationWith({ autoOffsetReset: 'none', ...options })).toMatchObject({
    auto_offset_reset: 'none',
  })
})

test.each([
  ['maxDeliveries must be an integer from 1 to 1000, not 0', { maxDeliveries: 0 }],
  ['no option "deliveriesMax". Use "maxDeliveries"', { deliveriesMax: 4 }],
  ["leaseMs must be an integer from 1000 to 86400000, not '5000'", { leaseMs: '5000' }],
  ["retryJitter must be true or false, not 'true'", { retryJitter: 'true' }],
  ['prefetched messages by "aheadMax"), not 10', { prefetch: 10 }],
  ['from must be', { from: '1772271000000' }],
  ['the start position is set by "from"', { autoOffsetReset: 'latest' }],
])('an invalid consumer option throws before any request: %s', (message, options) => {
  expect(() => sluice.subscribe('t', options as SubscribeOptions)).toThrow(message)
  expect(stub.requests).toEqual([])
})

test('growth, retention and size limits of a topic are sent as their API fields', async () => {
  await sluice.createTopic('t', {
    growth: 'rate',
    growthLimit: 500,
    retentionMessages: 10,
    messageBytesMax: 64,
  })
  expect(stub.of('/topics')[0]!.body).toEqual({
    topic_name: 't',
    growth: 'rate',
    growth_limit: 500,
    retention_messages: 10,
    message_bytes_max: 64,
  })
})

test.each([true, false])('compacted: %s is sent under the same name', async (compacted) => {
  await sluice.createTopic('t', { compacted })
  expect(stub.of('/topics')[0]!.body).toEqual({ topic_name: 't', compacted })
})

test('a topic change sends only the given settings, and null to remove a limit', async () => {
  await sluice.alterTopic('t', { replicationFactor: 5, retentionMs: null, acks: undefined })
  expect(stub.of('/topics/t').map(({ body }) => body)).toEqual([
    { replication_factor: 5, retention_ms: null },
  ])
  await expect(sluice.alterTopic('..', { partitions: 2 })).rejects.toThrow('the topic must be')
  await expect(sluice.alterTopic('t', { retentionMs: NaN })).rejects.toThrow('retentionMs cannot be NaN')
  expect(stub.requests).toHaveLength(1)
})

test('retentionByKey and deliveriesMax are rejected with the names of the options', async () => {
  for (const retentionByKey of [true, false]) {
    await expect(sluice.createTopic('t', { retentionByKey } as object)).rejects.toThrow('Use "compacted"')
    await expect(sluice.alterTopic('t', { retentionByKey } as object)).rejects.toThrow('Use "compacted"')
  }
  await expect(sluice.queue('t').create({ deliveriesMax: 3 } as object)).rejects.toThrow(
    'Use "maxDeliveries"',
  )
  expect(stub.requests).toEqual([])
})

test("a producer's id must be a number", () => {
  expect(() => new Sluice(stub.url, { producers: { t: '7' as never } })).toThrow('producers must be')
})

test.each([
  [{ headers: { type: 'paid', region: undefined } }, 'filter.headers.region must be a string'],
  [{ headers: { type: 'paid' }, key: undefined }, 'filter.key must be a string'],
  [{ headers: { type: /paid/ } }, 'filter.headers.type must be a string'],
  [() => true, 'filter must be an object'],
])('a filter that JSON would change is rejected: %p', (filter, message) => {
  expect(() => sluice.subscribe('t', { group: 'g', filter } as unknown as SubscribeOptions)).toThrow(message)
})
