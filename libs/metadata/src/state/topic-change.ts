import type { TopicChange } from '../command/command.js'
import type { TopicInfo } from '../entities/entities.js'
import { withSettingsChange } from '../entities/topic-settings.js'

/** Returns the topic with the change applied. A null value removes a setting. */
export function withTopicChange(topic: TopicInfo, { growth, growthMax, settings }: TopicChange): TopicInfo {
  const {
    growth: growthBefore,
    growthMax: growthMaxBefore,
    ...rest
  } = withSettingsChange(topic, settings ?? {})
  const growthNow = growth === undefined ? growthBefore : growth
  const growthMaxNow = growthMax === undefined ? growthMaxBefore : growthMax
  return {
    ...rest,
    ...(growthNow === null || growthNow === undefined ? {} : { growth: growthNow }),
    ...(growthMaxNow === null || growthMaxNow === undefined ? {} : { growthMax: growthMaxNow }),
  }
}
