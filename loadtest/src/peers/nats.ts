import { writeFile } from 'node:fs/promises'
import path from 'node:path'
import { AckPolicy, jetstream, jetstreamManager, type JsMsg, StorageType } from '@nats-io/jetstream'
import { connect, type NatsConnection } from '@nats-io/transport-node'
import { freePort } from '@sluice/e2e'
import type { Closers } from '@sluice/foundation'
import { findProgram, foldersOf } from './find-program.js'
import { PushedMessages } from './pushed-messages.js'
import { ServerProcess } from './server-process.js'
import { MESSAGE, PREFETCH, type Reader, type RunningSystem, type System } from './system.js'
import { temporaryFolder } from './temporary-folder.js'

const NODES = [0, 1, 2] as const

export const nats: System = {
  name: 'nats',
  stored:
    'a majority of the three servers have written the message to a file, but not synced it: it may be lost when the machines lose power',
  checkInstalled: () => void programFile(),
  async start(closers: Closers, signal: AbortSignal): Promise<RunningSystem> {
    const folder = await temporaryFolder('nats', closers)
    const ports = await Promise.all(NODES.map(() => freePort()))
    const routePorts = await Promise.all(NODES.map(() => freePort()))
    const routes = routePorts.map((port) => `nats://127.0.0.1:${port}`).join(', ')
    const servers = await Promise.all(
      NODES.map(async (node) => {
        const file = path.join(folder, `${node}.conf`)
        await writeFile(
          file,
          `server_name: node${node}
listen: "127.0.0.1:${ports[node]}"
jetstream { store_dir: ${JSON.stringify(path.join(folder, String(node)))} }
cluster { name: loadtest, listen: "127.0.0.1:${routePorts[node]}", routes: [${routes}] }
`,
        )
        const server = new ServerProcess(programFile(), ['-c', file], process.env)
        closers.add('nats-server', () => server.stop())
        return server
      }),
    )
    let opened = 0
    const open = async (): Promise<NatsConnection> => {
      const connection = await connect({ servers: `127.0.0.1:${ports[opened++ % ports.length]}` })
      closers.add('a connection', () => connection.close())
      return connection
    }
    const connection = await servers[0]!.ready(open, signal)
    const createStream = async (name: string): Promise<void> => {
      const manager = await jetstreamManager(connection)
      await manager.streams.add({
        name,
        subjects: [name],
        num_replicas: NODES.length,
        storage: StorageType.File,
      })
    }
    // A stream with three replicas can be created only after all three servers have joined.
    await servers[0]!.ready(() => createStream('ready'), signal)
    return {
      version: connection.info?.version ?? 'unknown',
      createTopic: createStream,
      async openProducer(topic) {
        const client = jetstream(await open())
        return {
          async send(count) {
            await Promise.all(Array.from({ length: count }, () => client.publish(topic, MESSAGE)))
          },
        }
      },
      openReader: async (topic) => openReader(await open(), topic),
    }
  },
}

async function openReader(connection: NatsConnection, topic: string): Promise<Reader> {
  const manager = await jetstreamManager(connection)
  // Use cumulative acknowledgement, which matches a consumer offset in Sluice.
  await manager.consumers.add(topic, {
    durable_name: 'reader',
    ack_policy: AckPolicy.All,
    max_ack_pending: 100_000,
  })
  const consumer = await jetstream(connection).consumers.get(topic, 'reader')
  const pushed = new PushedMessages<JsMsg>()
  await consumer.consume({ max_messages: PREFETCH, callback: (message) => pushed.add(message) })
  return { read: () => pushed.take((last) => last.ack()) }
}

function programFile(): string {
  return findProgram('nats-server', [...foldersOf(process.env['PATH']), '/usr/sbin'])
}
