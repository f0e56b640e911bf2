import { Sluice } from '@sluice/client'
import { type Closers, invariant } from '@sluice/foundation'
import { Queue, Worker } from 'bullmq'
import { Redis } from 'ioredis'
import type { Payloads } from '../peers/client/payloads.js'
import { untilMachineIsIdle } from '../peers/idle-machine.js'
import { CONCURRENCY } from '../peers/workloads.js'
import { tenantOf } from './flooded-topic.js'
import { sized } from '../smoke.js'

const JOBS = sized(30_000, 200)
const ADDED_TOGETHER = 1000
/** Every job at a multiple of this is asked for its result. */
const CHECKED_STEP = 100

interface Result {
  readonly sequence: number
  readonly file: string
}

export interface ResultQueue {
  /** Returns a function for each job that reads its stored result. */
  add(jobs: readonly { readonly key: string; readonly value: string }[]): Promise<(() => Promise<unknown>)[]>
  /** Runs a worker until the signal aborts and its results are stored. */
  work(handle: (body: string) => Result, signal: AbortSignal): Promise<void>
}

/** Returns the jobs per second at which one worker drains a backlog, and checks a sample of the results. */
export async function drainWithResults(
  queue: ResultQueue,
  payloads: Payloads,
  signal: AbortSignal,
  jobCount = JOBS,
): Promise<number> {
  const readers: (() => Promise<unknown>)[] = []
  while (readers.length < jobCount) {
    const sequences = Array.from(
      { length: Math.min(ADDED_TOGETHER, jobCount - readers.length) },
      (_, i) => readers.length + i,
    )
    readers.push(
      ...(await queue.add(sequences.map((i) => ({ key: tenantOf(i), value: payloads.bodyOf(i) })))),
    )
  }
  await untilMachineIsIdle(signal)
  const handled = new Set<number>()
  const drained = new AbortController()
  const startedMs = performance.now()
  await queue.work((body) => {
    const sequence = payloads.sequenceOf(body)
    invariant(sequence !== undefined, 'a job arrives unchanged')
    if (handled.add(sequence).size === jobCount || signal.aborted) drained.abort()
    return { sequence, file: `invoices/${tenantOf(sequence)}/${sequence}.pdf` }
  }, drained.signal)
  const seconds = (performance.now() - startedMs) / 1000
  signal.throwIfAborted()
  for (let i = jobCount - 1; i >= 0; i -= CHECKED_STEP)
    invariant(((await readers[i]!()) as Result | undefined)?.sequence === i, `job ${i} has its result`)
  return jobCount / seconds
}

export function sluiceResults(url: string, topic: string, closers: Closers): ResultQueue {
  const sluice = new Sluice(url)
  closers.add('a client', () => sluice.close())
  return {
    async add(jobs) {
      const receipts = await Promise.all(jobs.map(({ key, value }) => sluice.publish(topic, value, { key })))
      return receipts.map((receipt) => async () => (await sluice.job(receipt).status()).result)
    },
    work: (handle, signal) =>
      sluice.work(topic, { order: 'fair', results: true, concurrency: CONCURRENCY, signal }, ({ text }) =>
        handle(text),
      ),
  }
}

export function bullmqResults(url: string, name: string, closers: Closers): ResultQueue {
  const connection = new Redis(url, { maxRetriesPerRequest: null })
  closers.add('a connection', () => connection.disconnect())
  const queue = new Queue<string, Result>(name, { connection })
  closers.add('the queue', () => queue.close())
  return {
    async add(jobs) {
      const added = await queue.addBulk(jobs.map(({ key, value }) => ({ name: key, data: value })))
      return added.map(
        ({ id }) =>
          async () =>
            (await queue.getJob(id!))?.returnvalue,
      )
    },
    async work(handle, signal) {
      const worker = new Worker<string, Result>(name, ({ data }) => Promise.resolve(handle(data)), {
        connection,
        concurrency: CONCURRENCY,
      })
      await new Promise((resolve, reject) => {
        worker.on('error', reject)
        signal.addEventListener('abort', resolve)
      }).finally(() => worker.close())
    },
  }
}
