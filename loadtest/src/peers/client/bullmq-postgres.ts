import { createPostgresBackend, type Job, Queue, Worker } from 'bullmq'
import pg from 'pg'
import type { Deployment } from '../system.js'
import { CONCURRENCY } from '../workloads.js'
import type { Driver } from './driver.js'

export async function openDriver({ address }: Deployment): Promise<Driver> {
  const connection = { connectionString: address, migrate: true }
  const admin = new pg.Client(address)
  await admin.connect()
  const { rows } = await admin.query<{ server_version: string }>('SHOW server_version')
  return {
    serverVersion: rows[0]!.server_version,
    async createQueue(name) {
      const queue = new Queue(name, { connection }, createPostgresBackend)
      await queue.waitUntilReady()
      return {
        publish: (body) => queue.add('job', body, { removeOnComplete: true }),
        async startWorker({ handle, onError }) {
          // Autovacuum would have collected statistics for a long-lived queue.
          await admin.query('ANALYZE bullmq.job')
          const processor = ({ data }: Job<string>): Promise<void> => {
            handle(data)
            return Promise.resolve()
          }
          const worker = new Worker(
            name,
            processor,
            { connection, concurrency: CONCURRENCY },
            createPostgresBackend,
          )
          worker.on('error', onError)
          await worker.waitUntilReady()
          return {
            async stop() {
              await Promise.all([worker.close(), queue.close()])
            },
          }
        },
      }
    },
  }
}
