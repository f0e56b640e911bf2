import { givenKeysOf, type GroupSettingsChange, hadFeature } from '@sluice/domain'
import type { ClusterSettings } from '@sluice/metadata'

/** Returns the field with which a command records a new consumer's given settings, if the feature level has it. */
export function givenKeysField(
  settings: GroupSettingsChange,
  { featureLevel }: ClusterSettings,
): { readonly givenKeys?: readonly string[] } {
  return hadFeature(featureLevel, 'givenGroupSettings') ? { givenKeys: givenKeysOf(settings) } : {}
}
