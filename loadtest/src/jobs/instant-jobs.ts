import path from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Closers } from '@sluice/foundation'
import type { ClientProcess } from '../peers/client-process.js'
import { untilMachineIsIdle } from '../peers/idle-machine.js'
import type { System } from '../peers/system.js'
import { WORKERS } from '../peers/workloads.js'

const SECONDS = 2

/**
 * Starts the cluster and the client library of a built checkout, and warms them up.
 * @returns a function that measures the throughput of handlers that return at once, in msg/s
 */
export async function startInstantJobs(
  checkout: string,
  closers: Closers,
  signal: AbortSignal,
): Promise<() => Promise<number>> {
  const load = (file: string): Promise<unknown> =>
    import(pathToFileURL(path.resolve(checkout, 'loadtest/dist/peers', file)).href)
  const { sluice } = (await load('servers/sluice.js')) as { sluice: System }
  const library = (await load('client-process.js')) as { ClientProcess: typeof ClientProcess }
  const url = await sluice.start(closers, signal)
  const client = new library.ClientProcess('sluice')
  closers.add('the client', () => client.stop())
  await client.connect(url)
  const measure = async (): Promise<number> => {
    await untilMachineIsIdle(signal)
    return (await client.measure(WORKERS, SECONDS)).messagesPerSecond!
  }
  await measure()
  return measure
}
