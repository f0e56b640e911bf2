import { countStored, type MetadataFollower, type PartitionClient } from '@sluice/broker-client'
import type { CreateQueueRequest } from '@sluice/contracts'
import { hadFeature, type TopicName } from '@sluice/domain'
import {
  type ConsumerInfo,
  type GroupPeriods,
  type MetadataState,
  periodShortens,
  unsetPeriodsOf,
} from '@sluice/metadata'
import type { Warnings } from './kafka-namesakes.js'

export interface PeriodParts {
  readonly metadata: Pick<MetadataFollower, 'state'>
  readonly partitions: Pick<PartitionClient, 'position'>
  readonly timeoutMs: number
}

export interface PeriodPlan {
  readonly periods: { readonly [Name in keyof GroupPeriods]?: number }
  readonly warnings: Warnings
}

/** Returns whether the caller may give an existing group these periods. */
export type MayGivePeriods = (group: ConsumerInfo, periods: GroupPeriods) => boolean

const PERIODS = [
  { name: 'retentionAckedMs', key: 'retentionAckedMs', field: 'retention_acked_ms' },
  { name: 'deadLetterRetentionMs', key: 'retentionMs', field: 'dead_letter_retention_ms' },
] as const

/**
 * Returns the periods that a request with `if_missing` may give to its group in one topic, or undefined if they go only to a
 * new group. That is so for a library that names its purpose, which decides on the periods of its topics itself.
 */
export async function planPeriods(
  { metadata: { state }, partitions, timeoutMs }: PeriodParts,
  request: CreateQueueRequest,
  topic: TopicName,
  mayGive: MayGivePeriods,
): Promise<PeriodPlan | undefined> {
  const { ifMissing, topicPurpose, groupName, settings } = request
  if (!ifMissing || topicPurpose !== undefined) return undefined
  if (!hadFeature(state.settings.featureLevel, 'unsetTopicSettings')) return undefined
  const group = state.consumerOfGroup(topic, groupName)
  const wanted = group === undefined ? settings : unsetPeriodsOf((name) => state.topic(name), group, settings)
  // The topics in which each period could delete what was finished, or had failed, before this request.
  const affected = {
    retentionAckedMs: group === undefined && readsAllAlone(state, request, topic) ? [] : [topic],
    deadLetterRetentionMs:
      group === undefined ? [] : [group.leases!.deadLetterTopic, settings.deadLetterTopic ?? []].flat(),
  }
  const periods: Record<string, number> = {}
  const warnings: Warnings[number][] = []
  for (const { name, key, field } of PERIODS) {
    const periodMs = wanted[name]
    if (periodMs === undefined) continue
    const shortened = affected[name]
      .flatMap((one) => state.topic(one) ?? [])
      .filter((one) => periodShortens(one, key, periodMs))
      .flatMap((one) => one.partitions)
    const withhold = (reason: string): void => {
      const message = `Group ${groupName} of topic ${topic} did not get ${field}, because ${reason}.`
      warnings.push({ code: 'SETTING_WITHHELD', message })
    }
    if (group !== undefined && !mayGive(group, { [name]: periodMs })) withhold('that needs the scope admin')
    else if ((await countStored(partitions, shortened, timeoutMs)) > 0)
      withhold('that would delete stored messages sooner. To apply it, omit if_missing')
    else periods[name] = periodMs
  }
  return { periods, warnings }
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
