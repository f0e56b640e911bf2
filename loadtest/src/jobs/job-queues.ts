import { Sluice } from '@sluice/client'
import type { Closers } from '@sluice/foundation'
import { Queue, Worker } from 'bullmq'
import { Redis } from 'ioredis'

export const ATTEMPTS = 3
const CONCURRENCY = 25
const RETRY_DELAY_MS = 200

/** A queue that retries a failed job until it has had `ATTEMPTS`. */
export interface JobQueue {
  add(bodies: readonly string[]): Promise<unknown>
  /** Starts a worker with its own connection and default prefetching. The promise rejects if the worker fails. */
  work(handle: (body: string) => Promise<void>): Promise<void>
}

export function sluiceQueue(url: string, topic: string, closers: Closers): JobQueue {
  const connect = (): Sluice => {
    const sluice = new Sluice(url)
    closers.add('a client', () => sluice.close())
    return sluice
  }
  const options = {
    concurrency: CONCURRENCY,
    maxDeliveries: ATTEMPTS,
    retryDelayMs: RETRY_DELAY_MS,
    onError: () => undefined,
  }
  return {
    add: (bodies) =>
      connect().publishAll(
        topic,
        bodies.map((value) => ({ value })),
      ),
    work: (handle) => connect().work(topic, options, ({ text }) => handle(text)),
  }
}

export function bullmqQueue(url: string, name: string, closers: Closers): JobQueue {
  const connect = (): Redis => {
    const redis = new Redis(url, { maxRetriesPerRequest: null })
    closers.add('a connection', () => redis.disconnect())
    return redis
  }
  const opts = { attempts: ATTEMPTS, backoff: RETRY_DELAY_MS, removeOnComplete: true }
  return {
    add(bodies) {
      const queue = new Queue<string>(name, { connection: connect() })
      closers.add('the queue', () => queue.close())
      return queue.addBulk(bodies.map((data) => ({ name: 'job', data, opts })))
    },
    work(handle) {
      const worker = new Worker<string>(name, ({ data }) => handle(data), {
        connection: connect(),
        concurrency: CONCURRENCY,
        autorun: false,
      })
      closers.add('a worker', () => worker.close())
      return worker.run()
    },
  }
}
