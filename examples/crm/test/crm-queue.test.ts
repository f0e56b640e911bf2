import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, afterEach, beforeAll, beforeEach, expect, jest, test } from '@jest/globals'
import { type Job, type Message, Sluice } from '@sluice/client'
import { startTestBroker, type TestBroker } from 'sluice/testing'
import { CrmQueue } from '../src/crm-queue.js'

let broker: TestBroker
let clients: Sluice[] = []
let queueCount = 0

beforeAll(async () => {
  jest.spyOn(console, 'error').mockImplementation(() => undefined)
  broker = await startTestBroker()
})
afterAll(() => broker.stop())
beforeEach(() => {
  queueCount++
})
afterEach(async () => {
  await Promise.all(clients.map((sluice) => sluice.close({ timeoutMs: 0 })))
  clients = []
})

/** Starts a server, which has the current test's queue. */
async function server(options?: { prioritized: boolean }): Promise<CrmQueue> {
  const sluice = new Sluice(broker.url)
  clients.push(sluice)
  const queue = new CrmQueue({ sluice }, `tasks-${queueCount}`, options)
  await queue.declare()
  return queue
}

const resultOf = (job: Job) => job.result({ timeoutMs: 60_000 })
const errorOf = (job: Job) => resultOf(job).catch(async () => (await job.status()).error)

async function until(condition: () => unknown): Promise<void> {
  while (!(await condition())) await sleep(20)
}

/** A handler whose calls run until they are released. */
function heldHandler() {
  const held = { started: [] as unknown[], runningCount: 0, peakCount: 0, isReleased: false }
  const handle = async (message: Message): Promise<void> => {
    held.started.push(message.json())
    held.peakCount = Math.max(held.peakCount, ++held.runningCount)
    await until(() => held.isReleased || message.signal.aborted)
    held.runningCount--
  }
  return { held, handle }
}

test('an admin counts, reads, drains and promotes the jobs of all priorities', async () => {
  const tasks = await server({ prioritized: true })
  await tasks.setPaused(true)
  tasks.work({ note: (message) => message.json() })
  const waiting = await tasks.add('note', { text: 'now' }, { priority: 'high' })
  const delayed = await tasks.add('note', { text: 'later' }, { priority: 'low', delayMs: 3_600_000 })
  expect(await tasks.isPaused()).toBe(true)
  expect(await tasks.counts()).toMatchObject({ waiting: 1, delayed: 1, active: 0 })
  expect([await tasks.data(waiting), await tasks.data(delayed)]).toEqual([{ text: 'now' }, { text: 'later' }])

  await tasks.drain()
  await tasks.setPaused(false)
  await tasks.runAllNow()
  expect(await resultOf(delayed)).toEqual({ text: 'later' })
  expect((await waiting.status()).state).toBe('cancelled')
})

test('higher priorities run first', async () => {
  const tasks = await server({ prioritized: true })
  const jobs = []
  for (const priority of ['low', 'normal', 'high'] as const)
    jobs.push(await tasks.add('note', [priority], { priority }))
  const ran: string[] = []
  tasks.work({ note: (message) => ran.push(...message.json<string[]>()) })
  await Promise.all(jobs.map(resultOf))
  expect(ran).toEqual(['high', 'normal', 'low'])
})

test('each job has its own attempts, and the failed ones are cleared', async () => {
  const tasks = await server()
  const attempts = new Map<string, number>()
  tasks.work({
    webhook(message) {
      attempts.set(message.text, message.deliveryCount)
      throw new Error('502')
    },
  })
  const jobs = [
    await tasks.add('webhook', 'a'),
    await tasks.add('webhook', 'b', { attempts: 3, backoffMs: 10 }),
  ]
  for (const job of jobs) expect(await errorOf(job)).toContain('502')
  expect(Object.fromEntries(attempts)).toEqual({ a: 1, b: 3 })
  expect(await tasks.clearFailed()).toBe(2)
  expect(await tasks.counts()).toMatchObject({ failed: 0 })
})

test('a job whose server stops during its only attempt runs again, as after a crash', async () => {
  const [first, second] = [await server(), await server()]
  const { held, handle } = heldHandler()
  first.work({ payout: handle })
  const job = await second.add('payout', 7)
  await until(() => held.runningCount === 1)
  await clients[0]!.close({ timeoutMs: 0 })
  second.work({ payout: handle })
  held.isReleased = true
  await resultOf(job)
  expect(held.started).toEqual([7, 7])
})

test('any number of changes during a sync cause exactly one more', async () => {
  const [first, second] = [await server(), await server()]
  const { held, handle } = heldHandler()
  first.work({ sync: handle })
  await first.add('sync', 1, { unlessWaiting: 'mailbox-7' })
  await until(() => held.runningCount === 1)
  const jobs = await Promise.all(
    Array.from({ length: 50 }, (_, i) =>
      [first, second][i % 2]!.add('sync', 2, { unlessWaiting: 'mailbox-7' }),
    ),
  )
  held.isReleased = true
  await Promise.all(jobs.map(resultOf))
  expect(held.started).toEqual([1, 2])
})

test('two servers share a global concurrency', async () => {
  const servers = [await server(), await server()]
  const { held, handle } = heldHandler()
  const jobs = await Promise.all(Array.from({ length: 10 }, () => servers[0]!.add('meter', 1)))
  for (const billing of servers) billing.work({ meter: handle }, { concurrency: 4, globalConcurrency: 2 })
  await until(() => held.runningCount >= 2)
  expect(await servers[0]!.counts()).toMatchObject({ active: 2, waiting: 8 })
  held.isReleased = true
  await Promise.all(jobs.map(resultOf))
  expect(held.peakCount).toBe(2)
})

test("a running server's concurrency is raised", async () => {
  const tasks = await server()
  const { held, handle } = heldHandler()
  tasks.work({ meter: handle })
  const jobs = await Promise.all(Array.from({ length: 10 }, () => tasks.add('meter', 1)))
  await until(() => held.runningCount === 1)
  tasks.setConcurrency(5)
  await until(() => held.runningCount >= 5)
  held.isReleased = true
  await Promise.all(jobs.map(resultOf))
  expect(held.peakCount).toBe(5)
})
