import { type Job, Queue, Worker } from 'bullmq'
import { Redis } from 'ioredis'
import type { Deployment } from '../system.js'
import { CONCURRENCY } from '../workloads.js'
import type { Driver } from './driver.js'

/** BullMQ runs the lowest number first. */
const LAST_PRIORITY = 2 ** 20

export async function openDriver({ address: url }: Deployment): Promise<Driver> {
  const producer = new Redis(url)
  // BullMQ requires this option for the connection of a worker.
  const consumer = new Redis(url, { maxRetriesPerRequest: null })
  return {
    serverVersion: /redis_version:(\S+)/.exec(await producer.info('server'))?.[1] ?? 'unknown',
    async createQueue(name) {
      const queue = new Queue<string>(name, { connection: producer })
      await queue.waitUntilReady()
      return {
        publish: (body) => queue.add('job', body, { removeOnComplete: true }),
        insertPrioritised: (jobs) =>
          queue.addBulk(
            jobs.map(({ body, priority }) => ({
              name: 'job',
              data: body,
              opts: { removeOnComplete: true, priority: priority === 0 ? 0 : LAST_PRIORITY - priority },
            })),
          ),
        async startWorker({ handle, onError }) {
          const processor = ({ data }: Job<string>): Promise<void> => {
            handle(data)
            return Promise.resolve()
          }
          const worker = new Worker<string>(name, processor, {
            connection: consumer,
            concurrency: CONCURRENCY,
          })
          worker.on('error', onError)
          await worker.waitUntilReady()
          return { stop: () => worker.close() }
        },
      }
    },
  }
}
