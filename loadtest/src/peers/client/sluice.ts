import { Sluice } from '@sluice/client'
import { BUILD_VERSION } from '@sluice/foundation'
import { CONCURRENCY } from '../workloads.js'
import type { Driver, Worker, WorkerOptions } from './driver.js'

export function openDriver(url: string): Promise<Driver> {
  const producer = new Sluice(url)
  return Promise.resolve({
    serverVersion: BUILD_VERSION,
    async createQueue(topic, partitions) {
      // The peers' queues do not gain partitions under load, so this topic does not either.
      await producer.createTopic(topic, { partitions, growth: 'off' })
      return {
        publish: (body, key) => producer.publish(topic, body, key === undefined ? undefined : { key }),
        startWorker: (options) => Promise.resolve(startWorker(new Sluice(url), topic, options)),
      }
    },
  })
}

function startWorker(client: Sluice, topic: string, { handle, onError, order }: WorkerOptions): Worker {
  const working = client
    .work(topic, { concurrency: CONCURRENCY, order, onError }, (message) => handle(message.text))
    .catch(onError)
  return {
    async stop() {
      await client.close()
      await working
    },
  }
}
