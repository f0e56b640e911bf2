import type { MetadataFollower, PartitionClient } from '@sluice/broker-client'
import { GROUP_SETTINGS, type GroupSettingsChange } from '@sluice/domain'
import { type ConsumerInfo, shortenedPeriodsOf, unsetPartOfGroup } from '@sluice/metadata'
import type { Warnings } from './kafka-namesakes.js'

export interface UnsetSettingsParts {
  readonly metadata: Pick<MetadataFollower, 'state'>
  readonly partitions: Pick<PartitionClient, 'offsets'>
  readonly timeoutMs: number
}

export interface UnsetSettings {
  readonly settings: GroupSettingsChange
  readonly warnings: Warnings
}

/**
 * Selects what `if_missing` gives an existing group: its unset settings, without the periods that would delete stored
 * messages sooner. A message that arrives after this check counts as published after the request.
 */
export async function selectUnsetSettings(
  parts: UnsetSettingsParts,
  group: ConsumerInfo,
  requested: GroupSettingsChange,
): Promise<UnsetSettings> {
  const { state } = parts.metadata
  const unset: GroupSettingsChange = unsetPartOfGroup(state, group, requested)
  const omitted = new Set<string>()
  const warnings: Warnings[number][] = []
  for (const { key, topic } of shortenedPeriodsOf(state, group, unset)) {
    if (!(await hasMessages(parts, topic))) continue
    omitted.add(key)
    warnings.push({
      code: 'RETENTION_KEPT_LONGER',
      message: `Group ${group.groupName!} did not get ${GROUP_SETTINGS[key].field}, because that would shorten the retention of the messages in topic ${topic}. To apply it, repeat the request without ifMissing (HTTP: if_missing).`,
    })
  }
  return {
    settings: Object.fromEntries(Object.entries(unset).filter(([key]) => !omitted.has(key))),
    warnings,
  }
}

async function hasMessages(parts: UnsetSettingsParts, topic: string): Promise<boolean> {
  const partitions = parts.metadata.state.topic(topic)?.partitions ?? []
  const ranges = await Promise.all(
    partitions.map(({ groupId }) => parts.partitions.offsets(groupId, 0, parts)),
  )
  return ranges.some(({ logStart, end }) => end > logStart)
}
