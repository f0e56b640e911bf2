import { type ChannelModel, connect } from 'amqplib'
import { toError } from '@sluice/foundation'
import type { Deployment } from '../system.js'
import type { Driver, Worker, WorkerOptions } from './driver.js'

export async function openDriver({ address: url }: Deployment): Promise<Driver> {
  // Nagle's algorithm would delay small frames by up to 40 ms.
  const producer = await connect(url, { noDelay: true })
  const consumer = await connect(url, { noDelay: true })
  const channel = await producer.createConfirmChannel()
  return {
    serverVersion: producer.connection.serverProperties.version,
    async createQueue(queue) {
      await channel.assertQueue(queue, {
        durable: true,
        arguments: { 'x-queue-type': 'quorum', 'x-quorum-initial-group-size': 3 },
      })
      return {
        publish: (body) =>
          new Promise<void>((resolve, reject) => {
            channel.sendToQueue(queue, Buffer.from(body), { persistent: true }, (error: unknown) => {
              if (error === null) resolve()
              else reject(toError(error))
            })
          }),
        startWorker: (options) => startWorker(consumer, queue, options),
      }
    },
  }
}

async function startWorker(
  connection: ChannelModel,
  queue: string,
  { handle, onError, prefetch }: WorkerOptions,
): Promise<Worker> {
  const channel = await connection.createChannel()
  channel.on('error', onError)
  await channel.prefetch(prefetch)
  const { consumerTag } = await channel.consume(queue, (message) => {
    if (message === null) {
      onError(new Error('RabbitMQ cancelled the consumer'))
      return
    }
    handle(message.content.toString())
    channel.ack(message)
  })
  return {
    async stop() {
      // AMQP does not confirm an ack. A cancellation is confirmed, and the channel processes it after the acks.
      await channel.cancel(consumerTag)
      await channel.close()
    },
  }
}
