/**
 * Checks of the cluster's feature level. Each refreshes the metadata before it rejects, because the level may just have been
 * raised. The level never falls, so a check that passes needs no refresh.
 */
import { type Feature, hasFeature, requireFeature } from '@sluice/domain'
import type { MetadataCommand, MetadataResult, MetadataState } from '@sluice/metadata'

interface MetadataCopy {
  readonly state: Pick<MetadataState, 'levelRejection' | 'settings'>
  refresh(): Promise<void>
}

/** The error message starts with `subject`, or else with the request's `field`. */
type FeatureUse = { readonly remedy?: string } & (
  | { readonly subject: string; readonly field?: string }
  | { readonly subject?: undefined; readonly field: string }
)

/** @throws BrokerError UNSUPPORTED_VERSION, or if the metadata cannot be refreshed */
export async function confirmFeature(
  metadata: MetadataCopy,
  feature: Feature,
  use: FeatureUse,
): Promise<void> {
  if (!hasFeature(metadata.state.settings.featureLevel, feature)) await metadata.refresh()
  requireFeature(metadata.state.settings.featureLevel, feature, use.subject ?? use.field, use)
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
  await metadata.refresh()
  return metadata.state.levelRejection(command)
}
