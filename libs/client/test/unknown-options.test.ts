import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { Sluice } from '../src/index.js'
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

const ANY = {
  '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => ({ value }) },
} as const

const CALLS = {
  publish: (options: object) => sluice.publish('t', '', options),
  outbox: (options: object) => sluice.publish('t', '', { ...options, transaction: {} }),
  message: (options: object) => sluice.publishAll('t', [{ value: '', ...options }]),
  publishAll: (options: object) => sluice.publishAll('t', [{ value: '' }], options as never),
  schedule: (options: object) => sluice.schedule('t', 's', { cron: '@daily', ...options }),
  schedules: (options: object) => sluice.schedules('t', options),
  work: (options: object) => sluice.work('t', options, () => undefined),
  cancel: (options: object) => sluice.cancel('t', 's', options as never),
  job: (options: object) => sluice.job('t.1:0:0', options).status(),
  jobCancel: (options: object) => sluice.job('t.1:0:0').cancel(options),
  retry: (options: object) => sluice.job('t.1:0:0').retry(...([options] as unknown as [])),
  jobs: (options: object) => Array.fromAsync(sluice.jobs('t', { state: 'failed', ...options })),
  unschedule: (options: object) => sluice.unschedule(...(['t', 's', options] as unknown as ['t', 's'])),
  keyBacklogs: (options: object) => sluice.keyBacklogs('t', options),
  createTopic: (options: object) => sluice.createTopic('t', options),
  workBatch: (options: object) => sluice.workBatch('t', options, () => undefined),
  subscribe: (options: object) => sluice.subscribe('t', options),
  topic: (options: object) => sluice.topic('t', ANY, options as never),
  typed: (options: object) => sluice.topic('t', ANY).publish('', options),
  client: (options: object) => new Sluice(stub.url, options).close(),
}

type Call = keyof typeof CALLS

const attempt = (call: Call, options: unknown) =>
  Promise.try<unknown, [object]>(CALLS[call], options as object)

test.each(Object.keys(CALLS) as Call[])('%s rejects any unknown option, and sends nothing', async (call) => {
  for (const value of ['red', 0, false, null])
    await expect(attempt(call, { colour: value })).rejects.toThrow('has no option "colour"')
  expect(stub.requests).toEqual([])
})

test('an unknown option that is undefined counts as absent', async () => {
  expect(await CALLS.message({ colour: undefined })).toBe(1)
})

test.each<[Call, string, string]>([
  ['publish', 'header', 'Did you mean "headers"?'],
  ['publish', 'deliver_at', 'Did you mean "deliverAt"?'],
  ['publish', 'colour', 'Its options are key, headers'],
  ['outbox', 'delay', '"delayMs"'],
  ['message', 'jobId', '"dedupKey"'],
  ['publishAll', 'delayMs', 'each message'],
  ['schedule', 'tz', '"timeZone"'],
  ['schedule', 'data', 'last argument'],
  ['work', 'attempts', '"maxDeliveries"'],
  ['work', 'deliveriesMax', '"maxDeliveries"'],
  ['work', 'removeOnComplete', 'create({ retentionAckedMs })'],
  ['subscribe', 'leasMs', 'Did you mean "leaseMs"?'],
  ['retry', 'group', 'job(id, { group })'],
  ['createTopic', 'numPartitions', '"partitions"'],
  ['createTopic', 'retentionByKey', '"compacted"'],
])('%s says what to use instead of %s', async (call, name, advice) => {
  await expect(attempt(call, { [name]: 5 })).rejects.toThrow(advice)
})

test.each<[Call, unknown]>([
  ['cancel', { forAllGroups: false }],
  ['cancel', { group: 'mail' }],
  ['cancel', false],
])('%s rejects %j, and says how to cancel a job for one group', async (call, options) => {
  await expect(attempt(call, options)).rejects.toThrow('job(receipt, { group }).cancel()')
  expect(stub.requests).toEqual([])
})

test.each<[Call, unknown, string]>([
  ['job', { group: 'mail', forAllGroups: true }, 'Pass it to cancel()'],
  ['jobCancel', true, '{ forAllGroups: true }'],
  ['jobCancel', false, '{ forAllGroups: false }'],
])('%s rejects %j, and says where forAllGroups belongs', async (call, options, advice) => {
  await expect(attempt(call, options)).rejects.toThrow(advice)
  expect(stub.requests).toEqual([])
})
