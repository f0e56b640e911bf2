import { hasFeature } from '@sluice/domain'
import type { MetadataCommand } from '../command/command.js'

/**
 * Returns the command that invalidates the pending removals of a topic's partitions. Without the feature `closingSeeks`,
 * only a new consumer does, which must be able to expire.
 */
export function removalFence(featureLevel: number, topic: string, at: number): MetadataCommand | undefined {
  if (hasFeature(featureLevel, 'closingSeeks')) return { kind: 'note-closing-seek', at, topic }
  if (!hasFeature(featureLevel, 'clientExpiry')) return undefined
  return { kind: 'register-consumer', at, topic, start: 'earliest', ack: 'auto', isEphemeral: true }
}
