import type { TopicInfo } from '../entities/entities.js'
import { RETENTION_FIELDS, withoutNulls, withSettingsChange } from '../entities/topic-settings.js'
import { withFixedKeys } from '../entities/topic-layout.js'
import { type TopicRequest, withGivenKeys } from '../entities/unset-settings.js'
import type { TopicChange } from '../command/command-fields.js'

export function withTopicChange(topic: TopicInfo, change: TopicChange): TopicInfo {
  const { growth, growthMax, settings, fixedPartitions, trimmed, kafkaSettings } = change
  const {
    growth: growthBefore,
    growthMax: growthMaxBefore,
    hasDefaultRetention,
    ...rest
  } = withSettingsChange(
    withGivenKeys(fixedPartitions ? withFixedKeys(topic) : topic, settings ?? {}),
    settings ?? {},
  )
  const growthNow = growth === undefined ? growthBefore : growth
  const growthMaxNow = growthMax === undefined ? growthMaxBefore : growthMax
  const keepsRetention = RETENTION_FIELDS.every((field) => settings?.[field] === undefined)
  return {
    ...rest,
    ...(hasDefaultRetention && keepsRetention && { hasDefaultRetention }),
    ...(fixedPartitions && { fixedPartitions }),
    ...(trimmed && { trimmed }),
    ...(kafkaSettings && { kafkaSettings: withoutNulls({ ...topic.kafkaSettings, ...kafkaSettings }) }),
    ...(growthNow === null || growthNow === undefined ? {} : { growth: growthNow }),
    ...(growthMaxNow === null || growthMaxNow === undefined ? {} : { growthMax: growthMaxNow }),
  }
}

/** Formats a topic change for the audit trail. Null means the cluster's default. */
export function changeText(change: TopicChange & TopicRequest): string {
  const { partitions, replicationFactor, growth, growthMax, settings, fixedPartitions, trimmed } = change
  return JSON.stringify({
    partitions,
    replicationFactor,
    growth,
    growthMax,
    ...settings,
    fixedPartitions,
    trimmed,
    ...change.kafkaSettings,
  })
}
