import type { MetadataCommand, MetadataResult, MetadataState } from '@sluice/metadata'

interface MetadataCopy {
  readonly state: Pick<MetadataState, 'levelRejection'>
  refresh(): Promise<void>
}

/**
 * Returns the rejection of a command that is above the cluster's feature level. Every sender must check this, because an
 * older metadata leader would drop the fields that it does not know, and report a success.
 * @throws BrokerError if the metadata cannot be refreshed
 */
export async function checkLevel(
  metadata: MetadataCopy,
  command: MetadataCommand,
): Promise<MetadataResult | undefined> {
  if (metadata.state.levelRejection(command) === undefined) return undefined
  // The level may just have been raised. It never falls, so an accepted command needs no refresh.
  await metadata.refresh()
  return metadata.state.levelRejection(command)
}
