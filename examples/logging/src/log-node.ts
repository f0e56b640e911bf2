import { SecretRejectedError } from './broker-request.js'
import { NodeClock } from './node-clock.js'
import { buildServer } from './node-server.js'
import { serveTime, type TimeServer } from './ntp.js'
import { type LogSettings, RecordLog } from './record-log.js'

export interface NodeSettings extends LogSettings {
  /** The node's number, starting at 1. Node n is paired with the cluster's nth broker. */
  readonly id: number
  /** The addresses of all nodes, in order of id. */
  readonly urls: readonly string[]
  readonly ntp: TimeServer
  /** An artificial clock error in milliseconds, for tests and demos. */
  readonly clockError: number
}

/**
 * Runs a node until the process receives a stop signal or its parent exits. @throws Error when the node cannot start
 */
export async function runNode({ id, urls, ntp, clockError, ...settings }: NodeSettings): Promise<void> {
  const clock = new NodeClock(ntp, clockError)
  await clock.start()
  const log = await RecordLog.open(settings, urls.length)
  // Without the secret, the node would report a running broker as down.
  await log.replicaAt(id).catch((error: unknown) => {
    if (error instanceof SecretRejectedError) throw error
  })
  const server = await buildServer({ id, log, clock, urls })
  const { hostname, port } = new URL(urls[id - 1]!)
  const address = { host: hostname, port: Number(port) }
  await serveTime(address, clock.correctedNow)
  await server.listen(address)
  // If this fails, the first search does the same work and reports the error.
  log.search.index().catch(() => undefined)
  const stop = async (): Promise<void> => {
    await server.close()
    await log.close()
    process.exit()
  }
  for (const event of ['SIGINT', 'SIGTERM', 'disconnect']) process.once(event, () => void stop())
  process.send?.('ready')
}
