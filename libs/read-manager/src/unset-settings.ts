import { countStored, type MetadataFollower, type PartitionClient } from '@sluice/broker-client'
import type { CreateQueueRequest } from '@sluice/contracts'
import {
  GROUP_SETTINGS,
  type GroupSettingKey,
  type GroupSettingsChange,
  hadFeature,
  type TopicName,
} from '@sluice/domain'
import { type ConsumerInfo, type MetadataState, shortenedPeriodsOf, unsetPartOfGroup } from '@sluice/metadata'
import type { Warnings } from './kafka-namesakes.js'

export interface UnsetSettingsParts {
  readonly metadata: Pick<MetadataFollower, 'state'>
  readonly partitions: Pick<PartitionClient, 'position'>
  readonly timeoutMs: number
}

/** What a request with `if_missing` gives its group in one topic. */
export interface UnsetSettings {
  readonly settings: GroupSettingsChange
  /** One for each period that is withheld. */
  readonly warnings: Warnings
}

type Period = ReturnType<typeof shortenedPeriodsOf>[number]

/** An existing group gets its unset settings, without the periods that would delete stored messages sooner. */
export function selectForExistingGroup(
  parts: UnsetSettingsParts,
  group: ConsumerInfo,
  requested: GroupSettingsChange,
): Promise<UnsetSettings> {
  const { state } = parts.metadata
  const unset = unsetPartOfGroup(state, group, requested)
  return withhold(parts, group.groupName!, unset, shortenedPeriodsOf(state, group, unset))
}

/**
 * A new group gets all settings, except a first period for a topic with stored messages that it does not consume alone.
 * A library that names its purpose decides on the periods of its topics itself.
 */
export function selectForNewGroup(
  parts: UnsetSettingsParts,
  request: CreateQueueRequest,
  topic: TopicName,
): Promise<UnsetSettings> {
  const { state } = parts.metadata
  const { groupName, settings, topicPurpose } = request
  const startsDeleting =
    hadFeature(state.settings.featureLevel, 'givenGroupSettings') &&
    topicPurpose === undefined &&
    settings.retentionAckedMs !== undefined &&
    state.topic(topic)?.settings.retentionAckedMs === undefined &&
    !readsAllAlone(state, request, topic)
  return withhold(parts, groupName, settings, startsDeleting ? [{ key: 'retentionAckedMs', topic }] : [])
}

/** Omits the periods whose topics have messages. A message that arrives after this check counts as published after the request. */
async function withhold(
  { metadata, partitions, timeoutMs }: UnsetSettingsParts,
  groupName: string,
  settings: GroupSettingsChange,
  shortened: readonly Period[],
): Promise<UnsetSettings> {
  const omitted = new Set<GroupSettingKey>()
  const warnings: Warnings[number][] = []
  for (const { key, topic } of shortened) {
    if ((await countStored(partitions, metadata.state.topic(topic)?.partitions ?? [], timeoutMs)) === 0)
      continue
    omitted.add(key)
    warnings.push({
      code: 'SETTING_WITHHELD',
      message: `Group ${groupName} did not get ${GROUP_SETTINGS[key].field}, because that would shorten the retention of the messages in topic ${topic}. To apply it, repeat the request without ifMissing (HTTP: if_missing).`,
    })
  }
  const kept = Object.entries(settings).filter(([key]) => !omitted.has(key as GroupSettingKey))
  return { settings: Object.fromEntries(kept), warnings }
}

/** Returns true if a new group would receive every message of a topic that has no other permanent consumer. */
function readsAllAlone(
  state: MetadataState,
  { start, settings }: CreateQueueRequest,
  topic: TopicName,
): boolean {
  if ((start?.kind ?? 'earliest') !== 'earliest' || settings.filter !== undefined) return false
  const isEphemeral = (id: number): boolean => state.consumer(id)!.isEphemeral === true
  return state.topic(topic)?.fixedPartitions !== true && state.consumersOf(topic).values().every(isEphemeral)
}
