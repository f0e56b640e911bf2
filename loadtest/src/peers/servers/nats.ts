import { writeFile } from 'node:fs/promises'
import path from 'node:path'
import { jetstreamManager } from '@nats-io/jetstream'
import { connect } from '@nats-io/transport-node'
import { freePort } from '@sluice/e2e'
import type { System } from '../system.js'
import { LARGE_PREFETCH } from '../workloads.js'
import { findProgram, foldersOf } from './find-program.js'
import { ServerProcess } from './server-process.js'
import { temporaryFolder } from './temporary-folder.js'

const NODES = [0, 1, 2] as const

export const nats: System = {
  name: 'nats',
  title: 'NATS JetStream',
  server: 'NATS',
  library: '@nats-io/jetstream',
  durability: 'written on 2 of 3 nodes, not fsynced',
  workers: `A pull consumer with \`max_messages: ${LARGE_PREFETCH}\` unless the workload names another prefetch, and an explicit \`ack\` for each message.`,
  checkInstalled: () => void programFile(),
  async start(closers, signal) {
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
max_pending: 256MB
jetstream { store_dir: ${JSON.stringify(path.join(folder, String(node)))} }
cluster { name: loadtest, listen: "127.0.0.1:${routePorts[node]}", routes: [${routes}] }
`,
        )
        const server = new ServerProcess(programFile(), ['-c', file], process.env)
        closers.add('nats-server', () => server.stop())
        return server
      }),
    )
    const addresses = ports.map((port) => `127.0.0.1:${port}`)
    await servers[0]!.ready(() => checkJoined(addresses), signal)
    return { address: addresses.join() }
  },
}

/** Creates a stream with three replicas, which succeeds only after all three servers have joined. */
async function checkJoined(servers: string[]): Promise<void> {
  const connection = await connect({ servers })
  try {
    const manager = await jetstreamManager(connection)
    await manager.streams.add({ name: 'ready', num_replicas: NODES.length })
  } finally {
    await connection.close()
  }
}

function programFile(): string {
  return findProgram('nats-server', [...foldersOf(process.env['PATH']), '/usr/sbin'])
}
