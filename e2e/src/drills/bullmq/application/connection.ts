import { subscribe } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import type * as Backend from '@sluice/bullmq'
import type * as Client from '@sluice/client'
import type { Closers } from '@sluice/foundation'
import { type QueueBaseOptions, setDefaultBackendFactory } from 'bullmq'
import type { Server } from './protocol.js'

/** Outlasts a failover on a busy machine. */
const TIMEOUT_MS = 120_000

/** Returns BullMQ's options for the server. For Sluice, it sets a backend with a new client, whose caches are empty. */
export async function connect(server: Server, closers: Closers): Promise<QueueBaseOptions> {
  if (server.kind === 'redis') return { connection: { host: '127.0.0.1', port: server.port } }
  const load = <Module>(library: string): Promise<Module> =>
    import(
      pathToFileURL(path.join(server.checkout, 'libs', library, 'dist/index.js')).href
    ) as Promise<Module>
  const sluice = new (await load<typeof Client>('client')).Sluice(server.url, { timeoutMs: TIMEOUT_MS })
  closers.add('client', () => sluice.close())
  setDefaultBackendFactory((await load<typeof Backend>('bullmq')).sluiceBackend(sluice))
  return { connection: {} }
}

/** Returns a function that gives the bytes received so far on all connections that this process opens from now on. */
export function meterReceivedBytes(): () => number {
  const open = new Set<Socket>()
  let closedBytes = 0
  subscribe('net.client.socket', (message) => {
    const { socket } = message as { socket: Socket }
    open.add(socket)
    socket.once('close', () => {
      open.delete(socket)
      closedBytes += socket.bytesRead
    })
  })
  return () => [...open].reduce((sum, { bytesRead }) => sum + bytesRead, closedBytes)
}
