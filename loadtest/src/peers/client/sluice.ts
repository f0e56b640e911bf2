import { setTimeout as sleep } from 'node:timers/promises'
import type * as Client from '@sluice/client'
import type * as Foundation from '@sluice/foundation'
import { partitionsOf } from '../../storage/cluster.js'
import { THIS_CHECKOUT, workspaceUrl } from '../checkout.js'
import type { Deployment } from '../system.js'
import { CONCURRENCY } from '../workloads.js'
import type { Driver, Worker, WorkerOptions } from './driver.js'

const FLUSH_POLL_MS = 20
const FLUSH_LIMIT_MS = 30_000

export async function openDriver(deployment: Deployment): Promise<Driver> {
  const { address: url, brokerPorts = [], checkout = THIS_CHECKOUT } = deployment
  const { Sluice } = (await import(workspaceUrl(checkout, 'libs/client'))) as typeof Client
  const { BUILD_VERSION } = (await import(workspaceUrl(checkout, 'libs/foundation'))) as typeof Foundation
  const producer = new Sluice(url)
  return {
    serverVersion: BUILD_VERSION,
    async createQueue(topic, partitions) {
      // The peers' queues do not gain partitions under load, so this topic does not either.
      await producer.createTopic(topic, { partitions, growth: 'off' })
      return {
        publish: (body, key) => producer.publish(topic, body, key === undefined ? undefined : { key }),
        insertPrioritised: (jobs) =>
          producer.publishAll(
            topic,
            jobs.map(({ body, priority }) => ({ value: body, ...(priority !== 0 && { priority }) })),
          ),
        untilFlushed: (messages) => untilFlushed(brokerPorts, topic, messages),
        startWorker: (options) => Promise.resolve(startWorker(new Sluice(url), topic, options)),
      }
    },
  }
}

async function untilFlushed(ports: readonly number[], topic: string, messages: number): Promise<void> {
  const endsAt = performance.now() + FLUSH_LIMIT_MS
  for (const port of ports)
    for (;;) {
      const flushed = (await partitionsOf(port, topic)).reduce(
        (sum, { materialised }) => sum + materialised,
        0,
      )
      if (flushed >= messages) break
      if (performance.now() > endsAt)
        throw new Error(`a broker flushed only ${flushed} of ${messages} messages`)
      await sleep(FLUSH_POLL_MS)
    }
}

function startWorker(
  client: Client.Sluice,
  topic: string,
  { handle, onError, order }: WorkerOptions,
): Worker {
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
