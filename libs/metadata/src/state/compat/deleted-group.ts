import { filtersCover, hasFeature } from '@sluice/domain'
import type { MetadataCommand } from '../../command/command.js'
import type { ConsumerInfo } from '../../entities/entities.js'
import type { MetadataState } from '../metadata-state.js'
import { isPartlyReplaced, sharesOf } from '../replaced-groups.js'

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

/**
 * Returns the predecessor whose left-behind jobs a group's deletion would hide. Without the feature `groupSplits`, its
 * filter is forgotten, and a wider successor then seems to have taken them over.
 */
export function dependentPredecessor(state: MetadataState, consumer: ConsumerInfo): ConsumerInfo | undefined {
  if (hasFeature(state.settings.featureLevel, 'groupSplits')) return undefined
  if (sharesOf(state, consumer).every(({ filter }) => filtersCover([consumer.leases?.filter], filter)))
    return undefined
  const [predecessor] = (consumer.predecessors ?? []).flatMap(({ id }) => state.consumer(id) ?? [])
  return predecessor !== undefined && isPartlyReplaced(state, predecessor) ? predecessor : undefined
}
