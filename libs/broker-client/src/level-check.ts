import type { MetadataCommand, MetadataResult, MetadataState } from '@sluice/metadata'

interface MetadataCopy {
  readonly state: Pick<MetadataState, 'levelRejection'>
  refresh(): Promise<void>
}

/**
 * Returns the rejection of a command that is above the cluster's feature level. Every sender must check this, because an
 * older metadata leader would drop the fields that it does not know, and report a success. The metadata is refreshed
 * before a rejection, because the level may just have been raised.
 * @throws BrokerError if the metadata cannot be refreshed
 */
export async function checkLevel(
  metadata: MetadataCopy,
  command: MetadataCommand,
): Promise<MetadataResult | undefined> {
  if (metadata.state.levelRejection(command) === undefined) return undefined
  await metadata.refresh()
  return metadata.state.levelRejection(command)
}
