import { type ChannelModel, connect, type ConsumeMessage } from 'amqplib'
import { freePort } from '@sluice/e2e'
import type { Closers } from '@sluice/foundation'
import { PushedMessages } from './pushed-messages.js'
import { rabbitmqPrograms, startRabbitmqNodes } from './rabbitmq-nodes.js'
import { MESSAGE, PREFETCH, type Producer, type Reader, type RunningSystem, type System } from './system.js'

export const rabbitmq: System = {
  name: 'rabbitmq',
  stored: 'a majority of the three nodes have synced the message to disk (a quorum queue with confirms)',
  checkInstalled: () => void rabbitmqPrograms(),
  async start(closers: Closers, signal: AbortSignal): Promise<RunningSystem> {
    const ports = await Promise.all([freePort(), freePort(), freePort()])
    const open = async (port: number): Promise<ChannelModel> => {
      const connection = await connect(`amqp://guest:guest@127.0.0.1:${port}`)
      // The servers are killed at the end, which breaks open connections.
      connection.on('error', () => undefined)
      closers.add('a connection', () => connection.close())
      return connection
    }
    await startRabbitmqNodes(ports, (port) => open(port), closers, signal)
    let opened = 0
    const openNext = (): Promise<ChannelModel> => open(ports[opened++ % ports.length]!)
    const connection = await openNext()
    return {
      version: connection.connection.serverProperties.version,
      async createTopic(name) {
        const channel = await connection.createChannel()
        await channel.assertQueue(name, {
          durable: true,
          arguments: { 'x-queue-type': 'quorum', 'x-quorum-initial-group-size': ports.length },
        })
        await channel.close()
      },
      openProducer: async (topic) => openProducer(await openNext(), topic),
      openReader: async (topic) => openReader(await openNext(), topic),
    }
  },
}

async function openProducer(connection: ChannelModel, queue: string): Promise<Producer> {
  const channel = await connection.createConfirmChannel()
  const content = Buffer.from(MESSAGE)
  return {
    async send(count) {
      for (let sent = 0; sent < count; sent++) channel.sendToQueue(queue, content, { persistent: true })
      await channel.waitForConfirms()
    },
  }
}

async function openReader(connection: ChannelModel, queue: string): Promise<Reader> {
  const channel = await connection.createChannel()
  await channel.prefetch(PREFETCH)
  const pushed = new PushedMessages<ConsumeMessage>()
  await channel.consume(queue, (message) => {
    if (message !== null) pushed.add(message)
  })
  return { read: () => pushed.take((last) => channel.ack(last, true)) }
}
