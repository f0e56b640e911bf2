import type { TopicSettingsChange } from '@sluice/domain'
import type { ConsumerInfo, GroupPeriods, TopicInfo } from '../../entities/entities.js'
import type { Change } from '../outcome.js'
import type { ClusterTables } from '../tables.js'

/**
 * Keeps each topic's `settings` at the retention that is in effect, so that no reader has to know about groups. A command
 * first makes its own change in the tables, and then calls the method for that change, which returns the further changes.
 */
export interface RetentionRules {
  /** A consumer has been registered, or its settings have changed. */
  consumerChanged(tables: ClusterTables, change: ChangedConsumer): Change
  /** A consumer that has taken over a group's jobs has become a group. */
  groupReplaced(tables: ClusterTables, predecessor: ConsumerInfo, successor: ConsumerInfo): Change
  /** A request has created, joined or altered these groups, and has passed these periods, if any. */
  groupsRequested(
    tables: ClusterTables,
    groups: readonly ConsumerInfo[],
    periods: GroupPeriods,
    options?: RequestOptions,
  ): Change
  consumersDeleted(tables: ClusterTables, deleted: readonly ConsumerInfo[]): Change
  topicCreated(tables: ClusterTables, name: string): Change
  /** @param before the topic without the change */
  topicAltered(tables: ClusterTables, before: TopicInfo, change: TopicSettingsChange): Change
  /** @param deleted the consumers that were deleted with the topic */
  topicDeleted(tables: ClusterTables, name: string, deleted: readonly ConsumerInfo[]): Change
}

export interface RequestOptions {
  /** If true, not even a lone group replaces a topic's own period. */
  readonly keepsOwn?: boolean
}

export interface ChangedConsumer {
  /** Undefined for a new consumer. */
  readonly before: ConsumerInfo | undefined
  readonly after: ConsumerInfo
}
