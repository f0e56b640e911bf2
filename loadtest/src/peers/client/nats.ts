import { AckPolicy, jetstream, jetstreamManager, StorageType } from '@nats-io/jetstream'
import { connect, type NatsConnection } from '@nats-io/transport-node'
import type { Deployment } from '../system.js'
import type { Driver, Worker, WorkerOptions } from './driver.js'
import { untilAcknowledged } from './until-acknowledged.js'

/** The address lists all servers, separated by commas */
export async function openDriver({ address }: Deployment): Promise<Driver> {
  const servers = address.split(',')
  const producer = await connect({ servers })
  const consumer = await connect({ servers })
  const manager = await jetstreamManager(producer)
  const client = jetstream(producer)
  return {
    serverVersion: producer.info?.version ?? 'unknown',
    async createQueue(name) {
      await manager.streams.add({ name, subjects: [name], num_replicas: 3, storage: StorageType.File })
      return {
        publish: (body) => client.publish(name, body),
        startWorker: (options) => startWorker(consumer, name, options),
      }
    },
  }
}

async function startWorker(
  connection: NatsConnection,
  stream: string,
  { handle, prefetch }: WorkerOptions,
): Promise<Worker> {
  const manager = await jetstreamManager(connection)
  await manager.consumers.add(stream, { durable_name: 'workers', ack_policy: AckPolicy.Explicit })
  const consumer = await jetstream(connection).consumers.get(stream, 'workers')
  const messages = await consumer.consume({
    max_messages: prefetch,
    callback: (message) => {
      handle(message.string())
      message.ack()
    },
  })
  return {
    async stop() {
      await messages.close()
      await untilAcknowledged(async () => (await consumer.info()).num_ack_pending)
    },
  }
}
