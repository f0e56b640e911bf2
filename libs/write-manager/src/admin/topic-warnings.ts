import type { HealthQuery, ResponseOf } from '@sluice/contracts'
import { isInternalTopic } from '@sluice/domain'
import { isClosing, type MetadataState, openPartitions, type TopicInfo } from '@sluice/metadata'

type TopicWarning = NonNullable<ResponseOf<'listHealthChecks'>['topic_warnings']>[number]

/** Returns the problems that Kafka clients have with topics. Only the first page of an unfiltered query has them. */
export function topicWarnings(state: MetadataState, query: HealthQuery): readonly TopicWarning[] {
  const { type, status, topic, inactiveMs, after } = query
  if ((type ?? status ?? topic ?? inactiveMs ?? after) !== undefined) return []
  return state
    .topics()
    .filter(({ name }) => !isInternalTopic(name))
    .flatMap(warningsOf)
    .slice(0, query.limit)
}

function warningsOf(topic: TopicInfo): readonly TopicWarning[] {
  const warnings: TopicWarning[] = []
  const closing = topic.partitions.filter(({ number }) => isClosing(topic, number)).map(({ name }) => name)
  if (closing.length > 0)
    warnings.push({
      topic: topic.name,
      kind: 'partition-closing',
      reason: `Kafka consumers do not receive the messages in its closing partitions (${closing.join(', ')}). Read those over HTTP or with the client library.`,
    })
  const count = openPartitions(topic).length
  if (topic.fixedPartitions === true && topic.keyPartitions < count)
    warnings.push({
      topic: topic.name,
      kind: 'key-partitions-differ',
      reason: `Kafka producers hash keys over ${count} partitions and HTTP producers over ${topic.keyPartitions}. Publish each key over one protocol only, or its messages lose their order.`,
    })
  return warnings
}
