import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { nackDelayOf } from '../src/consume/handler/message-options.js'
import { Sluice, type SluiceError } from '../src/index.js'
import { failure, placesOf, StubCluster } from './stub-cluster.js'

let stub: StubCluster
let sluice: Sluice

beforeEach(async () => {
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

async function forbidRequests(): Promise<void> {
  await sluice.close()
  await stub.stop()
  stub = await StubCluster.start(() => failure('FORBIDDEN'))
  sluice = new Sluice(stub.url)
}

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
  keyBacklogs: (options: object) => sluice.keyBacklogs('t', options),
  createTopic: (options: object) => sluice.createTopic('t', options),
  workBatch: (options: object) => sluice.workBatch('t', options, () => undefined),
  subscribe: (options: object) => sluice.subscribe('t', options),
  topic: (options: object) => sluice.topic('t', ANY, options as never),
  typed: (options: object) => sluice.topic('t', ANY).publish('', options),
  client: (options: object) => new Sluice(stub.url, options).close(),
}

test.each([
  [
    'publish',
    'runAt run_at deliver_at DeliverAt delivreAt deliveryAt eta countdown DelaySeconds delayInMs',
    'deliverAt',
  ],
  ['publish', 'ttl TTL expiration expires expireInSeconds expires_in_ms', 'expiresInMs'],
  ['publish', 'dedup_key dedupeKey jobId singletonKey unique uniqueOpts unique_for', 'dedupKey'],
  ['message', 'uniqueKey singletonKey', 'dedupKey'],
  ['publish', 'repeat every cron', 'schedule'],
  ['outbox', 'runAt', 'deliverAt'],
  ['message', 'run_at deliver_at startAt', 'deliverAt'],
  ['message', 'opts', 'value'],
  ['publishAll', 'delayMs runAt key', 'each message'],
  ['schedule', 'startDate start_at delayMs', 'startAt'],
  ['schedule', 'tz timezone time_zone', 'timeZone'],
  ['schedule', 'limti maxRuns', 'limit'],
  ['schedules', 'key', 'id'],
  ['work', 'groupId gruop', '"group"'],
  ['work', 'filters routingKey', '"filter"'],
  ['work', 'backoff backoff_ms', 'backoffMs'],
  ['cancel', 'group', 'transaction'],
  ['job', 'groupId gruop', 'group'],
  ['retry', 'delayMs', 'at once'],
  ['keyBacklogs', 'key', 'group'],
  ['createTopic', 'ttl', 'expiresInMs'],
] as const)('%s rejects %s with advice, and sends nothing', async (call, names, advice) => {
  for (const name of names.split(' '))
    await expect(Promise.resolve({ [name]: 5 }).then<unknown>(CALLS[call])).rejects.toThrow(
      new RegExp(`has no option "${name}".*${advice}`),
    )
  expect(stub.requests).toEqual([])
})

const ATTEMPTS =
  'attempts retryLimit retry_limit maxAttempts max_attempts retries maxRetries retry tries max_deliver atempts'
const MISNAMED = `${ATTEMPTS} max_deliveries deliveriesMax backoff retry_delay`
const SETTINGS = `${MISNAMED} maxDeliveries backoffMs retryBackoff`

test.each<[keyof typeof CALLS, string]>([
  ['publish', MISNAMED],
  ['outbox', MISNAMED],
  ['publishAll', SETTINGS],
  ['typed', MISNAMED],
  ['schedule', MISNAMED],
  ['topic', SETTINGS],
  ['createTopic', SETTINGS],
  ['retry', SETTINGS],
  ['client', 'attempts retryLimit maxDeliveries maxAttempts max_attempts backoff retryDelay'],
  ['work', `${ATTEMPTS} max_deliveries deliveriesMax maxStalledCount`],
  ['workBatch', ATTEMPTS],
  ['subscribe', ATTEMPTS],
])('%s rejects an option for retries, even 0 or false, and names the right one', async (call, names) => {
  for (const name of names.split(' '))
    for (const value of [1, 0, false])
      await expect(Promise.resolve({ [name]: value }).then<unknown>(CALLS[call])).rejects.toThrow(
        new RegExp(`has no option "${name}".*"(maxDeliveries|backoffMs)"`),
      )
  expect(stub.requests).toEqual([])
})

test.each<[keyof typeof CALLS, unknown]>([
  ['cancel', { forAllGroups: false }],
  ['cancel', { for_all_groups: false, transaction: {} }],
  ['cancel', { group: 'mail' }],
  ['cancel', false],
  ['job', { group: 'mail', forAllGroups: false }],
  ['jobCancel', false],
])('%s rejects %j, and says how to cancel a job for one group', async (call, options) => {
  await expect(Promise.resolve(options as object).then<unknown>(CALLS[call])).rejects.toThrow(
    'job(receipt, { group }).cancel({ forAllGroups: false })',
  )
  expect(stub.requests).toEqual([])
})

test('a nack rejects an option that would end or limit the attempts', () => {
  jest.spyOn(process, 'emitWarning').mockReturnValue()
  for (const options of [{ requeue: false }, { retry: false }, { maxRetries: 0 }])
    expect(() => nackDelayOf(options as never)).toThrow('UnrecoverableError')
  expect(nackDelayOf({ requeue: true } as never)).toBeUndefined()
})

test('a harmless or empty option only causes a warning, which does not excuse a later value', async () => {
  const warn = jest.spyOn(process, 'emitWarning').mockReturnValue()
  const options = {
    priority: 'high',
    removeOnComplete: true,
    relay: 1,
    meta: 1,
    name: 'a',
    delay: 0,
    runAt: null,
  }
  await CALLS.publish(options)
  expect(warn).toHaveBeenCalledTimes(Object.keys(options).length)
  await expect(CALLS.publish({ delay: 1 })).rejects.toMatchObject({ code: 'INVALID_MESSAGE' })
})

test('publishAll() publishes rows whose columns resemble options for retries or uniqueness, with a warning', async () => {
  const warn = jest.spyOn(process, 'emitWarning').mockReturnValue()
  const rows = [
    ...`${SETTINGS} unique uniqueOpts unique_for`
      .split(' ')
      .flatMap((name) => [3, 0, true].map((value) => ({ [name]: value }))),
    { options: { attempts: 1, uniqueFor: 5 } },
    { defaultJobOptions: { delay: 5 } },
  ].map((columns) => ({ value: 'quiz', ...columns }))
  expect(await sluice.publishAll('t', rows)).toBe(rows.length)
  expect(warn.mock.calls.map(([text]) => text)).toEqual(
    expect.arrayContaining([
      expect.stringMatching(/publishAll.*"tries".*"maxDeliveries"/),
      expect.stringMatching(/publishAll.*"unique".*"dedupKey"/),
    ]),
  )
})

test.each([
  ['removeOnComplete', 'create({ retentionAckedMs })', ['message', 'schedule', 'work', 'client']],
  ['retentionAckedMs', 'create({ retentionAckedMs })', ['publish', 'work', 'workBatch', 'client']],
  ['removeOnFail', 'create({ deadLetterRetentionMs })', ['publish', 'work', 'createTopic']],
  ['deadLetterRetentionMs', 'create({ deadLetterRetentionMs })', ['work', 'createTopic']],
  ['globalConcurrency', "work(topic, { order: 'fair', keyConcurrency }", ['publish', 'work', 'createTopic']],
] as const)('%s in the wrong place causes a warning that names %s', async (name, advice, calls) => {
  const warn = jest.spyOn(process, 'emitWarning').mockReturnValue()
  await forbidRequests()
  for (const call of calls) {
    warn.mockClear()
    const code = await CALLS[call]({ [name]: 5 }).catch((error: unknown) => (error as SluiceError).code)
    expect(code).toBe(call === 'client' ? undefined : 'FORBIDDEN')
    expect(warn.mock.calls.map(([text]) => text)).toEqual([expect.stringContaining(advice)])
  }
})

const NOON = new Date('2030-01-01T12:00:00Z')

test.each<[keyof typeof CALLS, object]>([
  ['publish', { sentAt: 1, deliveredAt: 1, deliverTo: 'a', delivery: 'a', expired: true, scheduler: 'a' }],
  ['publish', { group: 'g', concurrency: 2, partitions: 3, jobIds: true }],
  ['publish', { jobId: 7, dedupKey: '7', run_at: NOON.toISOString(), deliverAt: NOON }],
  ['message', { at: NOON, createdAt: NOON, group: 1, jobId: 1, end_date: NOON, options: { size: 'L' } }],
  ['publishAll', { group: 'g' }],
  ['publish', { opts: { removeOnComplete: true } }],
  ['message', { parent: 7, children: 2, option: 'a' }],
  ['message', { id: 'a', state: 'failed', attempts: 5, retried: true, retry_count: 2 }],
  ['work', { autorun: true, noAck: false }],
  ['work', { attempts: 3, retryLimit: 2, maxDeliveries: 3 }],
  ['schedule', { id: 's', state: 'active', deliverAt: 5, nextRunAt: 5, enabled: true, immediately: false }],
  ['schedules', { timeoutMs: 5 }],
  ['work', { partitions: 3, fromBeginning: true, durable: true, groupId: 'g', group: 'g' }],
  ['cancel', { key: 'a', delayMs: 5, forAllGroups: true }],
  ['job', { forAllGroups: true }],
  ['jobCancel', { forAllGroups: false }],
  ['publish', { defaultJobOptions: { removeOnComplete: true } }],
  ['job', { group: 'g', concurrency: 2, colour: 'red' }],
  ['keyBacklogs', { group: 'g', concurrency: 2 }],
])('%s sends its request despite %j', async (call, options) => {
  jest.spyOn(process, 'emitWarning').mockReturnValue()
  await forbidRequests()
  await expect(CALLS[call](options)).rejects.toMatchObject({ code: 'FORBIDDEN' })
})

test.each<[keyof typeof CALLS, object]>([
  ['publish', { group: { id: 'a' } }],
  ['publish', { runAt: NOON, delayMs: 5 }],
  ['publish', { runAt: NOON, timestamp: NOON }],
  ['message', { options: { delayMs: 5 } }],
  ['schedule', { deliverAt: 5 }],
  ['schedule', { enabled: false }],
  ['work', { fromBeginning: false }],
  ['work', { autorun: false }],
  ['publish', { parent: { id: '1' } }],
  ['publish', { children: [{}] }],
  ['publish', { opts: { delay: 5 } }],
  ['publishAll', { opts: { delay: 5 } }],
  ['message', { parent: { id: '1' } }],
  ['publish', { opts: { attempts: 1 } }],
  ['schedule', { opts: { attempts: 1 } }],
  ['client', { defaultJobOptions: { attempts: 1 } }],
  ['client', { backoff: 5000, timeoutMs: 5000 }],
  ['publish', { defaultJobOptions: { attempts: 1 } }],
  ['message', { opts: { attempts: 1 } }],
  ['publishAll', { defaultJobOptions: { attempts: 1 } }],
  ['schedule', { defaultJobOptions: { attempts: 1 } }],
  ['work', { attempts: 1, maxDeliveries: 3 }],
  ['work', { noAck: true }],
])('%s rejects %j', async (call, options) => {
  await expect(Promise.resolve(options).then<unknown>(CALLS[call])).rejects.toThrow('has no option')
})
