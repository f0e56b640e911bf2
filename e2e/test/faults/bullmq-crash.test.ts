import { afterAll, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { Closers } from '@sluice/foundation'
import { BullmqProject } from '../../src/harness/bullmq-project.js'
import { LocalCluster } from '../../src/harness/local-cluster.js'

const CONCURRENCY = 8
const JOBS_PER_PHASE = 200

/** Adds jobs of four kinds until SIGTERM. Each has BullMQ's default of one attempt. */
const PRODUCER = `
  import { setTimeout } from 'node:timers/promises'
  import { Queue } from 'bullmq'

  const queue = new Queue('orders', { connection: { path: process.env.REDIS_SOCKET } })
  let isStopping = false
  process.once('SIGTERM', () => (isStopping = true))
  let count = 0
  async function produce(optionsOf) {
    while (!isStopping) {
      const order = String(count++)
      await queue.add('ship', { order }, optionsOf(order)).then(
        () => console.log('confirmed', order),
        () => console.log('unconfirmed', order),
      )
      await setTimeout(10)
    }
  }
  const kinds = [() => ({}), () => ({ delay: 100 }), () => ({ priority: 1 }), (order) => ({ jobId: 'order-' + order })]
  await Promise.all(kinds.map(produce))
  await queue.close()`

/** After `HANG_AFTER` jobs, its handlers never return. Each of the two kills can stall a job once. */
const WORKER = `
  import { Worker } from 'bullmq'

  let count = 0
  async function ship({ data }) {
    if (++count > Number(process.env.HANG_AFTER)) await new Promise(() => console.log('holding', data.order))
    console.log('shipped', data.order)
  }
  new Worker('orders', ship, {
    connection: { path: process.env.REDIS_SOCKET },
    concurrency: ${CONCURRENCY},
    lockDuration: 10_000,
    maxStalledCount: 2,
  }).on('error', console.error)`

const closers = new Closers()

afterAll(() => closers.closeAll())

test("every job that BullMQ's add() confirmed runs, although a leader and a worker are killed", async () => {
  const cluster = await LocalCluster.start({ env: { SLUICE_READ_MANAGER_COUNT: '1' } })
  closers.add('cluster', () => cluster.destroy())
  const url = `http://127.0.0.1:${cluster.port}`
  const sluice = new Sluice(url, { timeoutMs: 120_000 })
  closers.add('client', () => sluice.close())
  const project = await BullmqProject.create(url, { 'producer.js': PRODUCER, 'worker.js': WORKER }, closers)
  const victim = project.start('worker.js', { HANG_AFTER: String(JOBS_PER_PHASE) })
  const survivor = project.start('worker.js', { HANG_AFTER: 'Infinity' })
  const producer = project.start('producer.js')
  await victim.until(() => victim.linesOf('holding').length === CONCURRENCY)
  await survivor.logged('shipped')

  await cluster.whileDown(await cluster.leaderOf('orders.1'), async () => {
    await victim.stop('SIGKILL')
    const goal = producer.linesOf('confirmed').length + JOBS_PER_PHASE
    await producer.until(() => producer.linesOf('confirmed').length >= goal)
  })
  expect(await producer.stop()).toBe(0)

  const confirmed = producer.linesOf('confirmed')
  await survivor.until(async () => {
    const { delayed, waiting, active, retrying } = await sluice.countJobs('orders')
    return [delayed, waiting, active, retrying].every(({ count }) => count === 0)
  })
  await survivor.stop()
  const ran = new Set([victim, survivor].flatMap((worker) => worker.linesOf('shipped')))
  expect(confirmed.filter((order) => !ran.has(order))).toEqual([])
  expect(survivor.linesOf('shipped')).toEqual(expect.arrayContaining(victim.linesOf('holding')))
  const added = new Set([...confirmed, ...producer.linesOf('unconfirmed')])
  expect([...ran].filter((order) => !added.has(order))).toEqual([])
  // A job that was stored twice would be counted twice.
  expect(await sluice.countJobs('orders')).toMatchObject({
    completed: { count: ran.size },
    failed: { count: 0 },
  })
}, 300_000)

/** Its first attempt blocks the event loop beyond its lock, so the job is redelivered to the same worker. */
const BLOCKING_WORKER = `
  import { setTimeout } from 'node:timers/promises'
  import { Queue, Worker } from 'bullmq'

  const connection = { path: process.env.REDIS_SOCKET }
  let count = 0
  async function ship() {
    if (++count > 1) return
    await setTimeout(400)
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 4000)
  }
  const queue = new Queue('orders', { connection })
  await queue.add('first', {})
  const worker = new Worker('orders', ship, { connection, lockDuration: 1000, maxStalledCount: 5, concurrency: 3 })
  worker.on('error', () => undefined).on('completed', ({ name }) => console.log('completed', name))
  await new Promise((resolve) => worker.once('completed', resolve))
  await worker.close()
  await queue.close()`

test('a worker that was blocked beyond its lock completes its job only once', async () => {
  const cluster = await LocalCluster.start({ single: true, brokers: 1 })
  closers.add('cluster', () => cluster.destroy())
  const project = await BullmqProject.create(
    `http://127.0.0.1:${cluster.port}`,
    { 'worker.js': BLOCKING_WORKER },
    closers,
  )
  const worker = project.start('worker.js')
  expect([await worker.exited(), worker.linesOf('completed')]).toEqual([0, ['first']])
}, 120_000)
