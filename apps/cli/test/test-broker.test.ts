import { afterAll, afterEach, beforeAll, expect, jest, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { drained, startTestBroker, type TestBroker } from '../src/test-broker/index.js'

let broker: TestBroker
let sluice: Sluice
beforeAll(async () => {
  broker = await startTestBroker()
  sluice = new Sluice(broker.url)
})
afterEach(() => {
  jest.useRealTimers()
  jest.restoreAllMocks()
})
afterAll(async () => {
  await sluice.close()
  await broker.stop()
})

test('drained waits for a handler that is running, and names the lag at its timeout', async () => {
  const [begun, finish] = [Promise.withResolvers<undefined>(), Promise.withResolvers<undefined>()]
  void sluice.work('slow', { group: 'patient' }, () => {
    begun.resolve(undefined)
    return finish.promise
  })
  await sluice.publish('slow', 'one')
  await begun.promise
  await expect(broker.drained('slow', 'patient', { timeoutMs: 100 })).rejects.toMatchObject({
    code: 'NOT_DRAINED',
    message: expect.stringContaining(
      'Group "patient" did not drain topic "slow" within 100 ms: its lag is 1 (1 in slow.1).',
    ),
  })
  await expect(drained(sluice, 'slow', 'patient', { timeoutMs: 1 })).rejects.toMatchObject({
    code: 'NOT_DRAINED',
  })
  finish.resolve(undefined)
  await drained(sluice, 'slow', 'patient')
  await broker.drained('slow', 'patient')
})

test('drained waits for the group to be created, for retries, and for what handlers publish to the topic', async () => {
  await sluice.request('POST', '/topics', { topic_name: 'chain', partitions: 4 })
  await sluice.publish('chain', 0)
  const waiting = broker.drained('chain', 'links')
  const handled: number[] = []
  const failed = new Set<number>()
  void sluice.work('chain', { group: 'links', onError: () => undefined }, async (message) => {
    const n = Number(message.text)
    if (n % 10 === 0 && !failed.has(n)) {
      failed.add(n)
      throw new Error('first attempt')
    }
    if (n < 29) await sluice.publish('chain', n + 1, { key: `link-${n}` })
    handled.push(n)
  })
  await waiting
  expect(handled).toHaveLength(30)
})

test('a job uses its ten attempts without a backoff, unless its group sets one', async () => {
  let attempts = 0
  void sluice.work('declined', { onError: () => undefined }, () => Promise.reject(new Error(`${++attempts}`)))
  await sluice.publish('declined', 'payment')
  await broker.drained('declined', 'workers')
  expect(attempts).toBe(10)
  await sluice.queue('patient').create({ retryBackoff: 'exponential' })
  const { settings } = await sluice.request('GET', '/topics/patient/groups/workers')
  expect(settings).toMatchObject({ retry_delay_ms: 1000 })
})

test('a misspelt group or topic is not drained', async () => {
  await sluice.publish('known', 'one')
  for await (const message of sluice.subscribe('known', { group: 'readers', follow: false }))
    expect(message.text).toBe('one')
  await expect(broker.drained('known', 'raeders', { timeoutMs: 1 })).rejects.toThrow('no worker has joined')
  await expect(broker.drained('knwon', 'readers', { timeoutMs: 1 })).rejects.toThrow(
    'the group consumes only known',
  )
  await expect(broker.drained('known', '')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  await expect(broker.drained('known', 'readers', { timeoutMs: Number.NaN })).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
  })
})

test("brokers start side by side under fake timers, take their own settings, and ignore the test's", async () => {
  jest.useFakeTimers()
  jest.replaceProperty(process, 'env', {
    ...process.env,
    DATABASE_URL: 'postgres://127.0.0.1:1/app',
    SLUICE_PORT: 'none',
    HOME: undefined,
  })
  const key = 'k'.repeat(40)
  const [open, guarded] = await Promise.all([
    startTestBroker(),
    startTestBroker({ env: { SLUICE_ADMIN_KEY: key } }),
  ])
  await expect(guarded.drained('orders', 'none', { timeoutMs: 1 })).rejects.toThrow('no worker has joined')
  jest.useRealTimers()
  expect(await (await fetch(`${open.url}/topics`)).json()).toMatchObject({ topics: [] })
  expect((await fetch(`${guarded.url}/topics`)).status).toBe(401)

  const waiting = open.drained('orders', 'none').catch((error: unknown) => error)
  await Promise.all([open.stop(), guarded[Symbol.asyncDispose]()])
  expect(await waiting).toMatchObject({ code: 'STOPPED' })
  await expect(open.drained('orders', 'none')).rejects.toMatchObject({ code: 'STOPPED' })
})

test.each([{ brokers: 0 }, { port: 70_000 }])('the option %j is rejected by its name', async (options) => {
  await expect(startTestBroker(options)).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringContaining(`${Object.keys(options)[0]!} must be an integer`),
  })
})

test.each([
  [() => ({ env: { SLUICE_MESAGE_BYTES_MAX: '1' } }), 'did you mean SLUICE_MESSAGE_BYTES_MAX?'],
  [() => ({ port: Number(new URL(broker.url).port) }), 'leave out `port`'],
  [() => ({ env: { DATABASE_URL: 'postgres://127.0.0.1:1/app' } }), 'Remove DATABASE_URL from env'],
  [() => ({ env: { SLUICE_MESSAGE_BYTES_MAX: 'large' } }), 'SLUICE_MESSAGE_BYTES_MAX must be an integer'],
])('a start that fails says why (%#)', async (options, reason) => {
  await expect(startTestBroker(options())).rejects.toMatchObject({
    code: 'START_FAILED',
    message: expect.stringContaining(reason),
  })
})
