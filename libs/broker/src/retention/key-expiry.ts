import { Task } from '@sluice/foundation'
import type { MetadataSource } from '../metadata/metadata-source.js'
import type { PartitionReplica } from '../replica/partition-replica.js'

export const KEY_EXPIRY_ROUND_MS = 60_000

/** Expires the dedup keys of a broker's replicas. @throws BrokerError if the metadata is unavailable */
export async function expireKeys(
  replicas: ReadonlyMap<number, PartitionReplica>,
  source: Pick<MetadataSource, 'refresh'>,
): Promise<void> {
  if (![...replicas.values()].some(hasKeys)) return
  // Stale metadata may have a shorter deduplication window, or lack a group.
  await source.refresh()
  const task = new Task('expiry of dedup keys')
  for (const replica of replicas.values()) await task.run(replica.expireKeys())
}

function hasKeys({ dedupKeys, heldKeys }: PartitionReplica): boolean {
  return dedupKeys.size + heldKeys.size + heldKeys.tickets.size > 0
}
