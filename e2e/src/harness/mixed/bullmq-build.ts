import path from 'node:path'
import { pathToFileURL } from 'node:url'
import type * as Backend from '@sluice/bullmq'
import type * as Client from '@sluice/client'
import { setDefaultBackendFactory } from 'bullmq'

/** Switches this process's BullMQ to the backend of the build at `root`, and returns that build's client. */
export async function switchToBuild(root: string, url: string): Promise<Client.Sluice> {
  const load = <Module>(library: string): Promise<Module> =>
    import(pathToFileURL(path.join(root, 'libs', library, 'dist/index.js')).href) as Promise<Module>
  const sluice = new (await load<typeof Client>('client')).Sluice(url)
  setDefaultBackendFactory((await load<typeof Backend>('bullmq')).sluiceBackend(sluice))
  return sluice
}
