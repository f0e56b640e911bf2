import { hadFeature } from '@sluice/domain'
import { LEVEL_10_RETENTION } from '../stored/level-10-retention.js'
import type { ClusterTables } from '../tables.js'
import { LONGEST_RETENTION } from './longest-retention.js'
import type { RetentionRules } from './retention-rules.js'

/** Returns the rules of the cluster's feature level. Every version must derive the same retentions at that level. */
export function retentionRulesOf({ settings }: ClusterTables): RetentionRules {
  return hadFeature(settings.featureLevel, 'longestRetention') ? LONGEST_RETENTION : LEVEL_10_RETENTION
}
