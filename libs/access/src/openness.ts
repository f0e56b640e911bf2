import { delay } from '@sluice/foundation'
import type { Openness } from '@sluice/service'
import type { AccessControl } from './access-control.js'

const RETRY_MS = 500

interface OpennessParts {
  readonly access: Pick<AccessControl, 'isOn'>
  readonly metadata: { readonly ready: boolean }
  /**
   * Asks the brokers whether the cluster was created by a version without credentials. Rejects when the process stops.
   */
  readonly predatesCredentials: () => Promise<boolean>
}

/** Determines whether clients of the cluster need a key. Resolves once this process has the metadata. */
export async function opennessOf({
  access,
  metadata,
  predatesCredentials,
}: OpennessParts): Promise<Openness> {
  const isOlder = await predatesCredentials()
  while (!metadata.ready) await delay(RETRY_MS)
  if (access.isOn) return 'guarded'
  return isOlder ? 'older' : 'open'
}
