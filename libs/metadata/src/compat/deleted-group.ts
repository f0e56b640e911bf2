import { hasFeature } from '@sluice/domain'
import type { MetadataCommand } from '../command/command.js'
import type { ConsumerInfo } from '../entities/entities.js'
import type { MetadataState } from '../state/metadata-state.js'

/**
 * Returns the commands to commit before a consumer is deleted. Without the feature `groupSplits`, only a change of a
 * replaced group's dead-letter topic records that topic for its successors. The default one needs no record.
 */
export function commandsBeforeDeletion(
  state: MetadataState,
  consumer: ConsumerInfo,
  at: number,
): readonly MetadataCommand[] {
  const { id, topic, leases, isPaused } = consumer
  if (hasFeature(state.settings.featureLevel, 'groupSplits') || isPaused !== true) return []
  const deadLetterTopic = state.successorsOf(consumer)[0]?.leases!.deadLetterTopic
  if (deadLetterTopic === undefined || [deadLetterTopic, `${topic}.dead`].includes(leases!.deadLetterTopic))
    return []
  return [{ kind: 'alter-consumer', at, id, topic, change: { deadLetterTopic } }]
}
