import { readFileSync } from 'node:fs'
import path from 'node:path'
import { type Closers, onAbort } from '@sluice/foundation'
import { THIS_CHECKOUT } from './checkout.js'
import { ClientProcess } from './client-process.js'
import type { Measurement } from './client/measure.js'
import type { MeasuredSystem } from './comparison.js'
import type { System } from './system.js'
import type { Workload } from './workloads.js'

/** A running system with its client process. */
export interface Contender {
  readonly system: MeasuredSystem
  readonly measure: (workload: Workload, seconds: number) => Promise<Measurement>
}

export async function startContender(
  system: System,
  closers: Closers,
  signal: AbortSignal,
): Promise<Contender> {
  const deployment = await system.start(closers, signal)
  signal.throwIfAborted()
  let client: ClientProcess | undefined = new ClientProcess(system.name)
  closers.add(`the client of ${system.name}`, () => client?.stop())
  // Stopping the client process fails the workload in progress.
  onAbort(signal, () => void client?.stop())
  const serverVersion = await client.connect(deployment)
  return {
    system: { ...system, serverVersion, libraryVersion: versionOf(system.library, deployment.checkout) },
    async measure(workload, seconds) {
      try {
        if (client === undefined) {
          client = new ClientProcess(system.name)
          await client.connect(deployment)
        }
        return await client.measure(workload, seconds)
      } catch (error) {
        // A failed workload may leave publishers and workers running.
        await client?.stop()
        client = undefined
        throw error
      }
    },
  }
}

function versionOf(library: string, checkout = THIS_CHECKOUT): string {
  const manifest = readFileSync(path.join(checkout, 'loadtest/package.json'), 'utf8')
  const { dependencies } = JSON.parse(manifest) as { readonly dependencies: Record<string, string> }
  return dependencies[library] ?? 'unknown'
}
