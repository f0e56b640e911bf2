import type { FlushStall } from '@sluice/contracts'
import type { MetadataState } from '@sluice/metadata'
import type { Labels, Metrics } from '@sluice/service'
import type { Copying } from '../copying/open-copying.js'
import type { ConsumerFilters } from '../delivery/filters/consumer-filters.js'
import type { MemberParts } from '../member-parts.js'
import type { Partitions } from '../replica/open-partitions.js'
import type { Upkeep } from '../open-upkeep.js'
import type { Verification } from '../verification/open-verification.js'
import { type ConsumerLag, PartitionSurveys } from './partition-survey.js'
import { seriesRank } from './surveyed-consumers.js'

interface Needs extends Pick<MemberParts, 'brokerId' | 'config' | 'clock' | 'diskShortage'> {
  readonly filters: ConsumerFilters
  readonly partitions: Partitions
  readonly flushStall: () => FlushStall | undefined
  /** Returns the lag of the Kafka groups that this broker coordinates. */
  readonly kafkaLags: () => Promise<
    readonly { readonly group: string; readonly topic: string; readonly lag: number }[]
  >
  readonly copying: Pick<Copying, 'recovery' | 'repair' | 'logRecovery'>
  readonly upkeep: Pick<Upkeep, 'databaseWatch' | 'compression'>
  readonly verification: Pick<Verification, 'findings'>
  readonly metadata: {
    readonly source: { readonly state: MetadataState }
    readonly replica: { readonly serving: boolean }
  }
}

/** Consumers get their own time series by rank, then by lag. */
export const CONSUMER_SERIES_MAX = 1000
/** Labels the sum of everything without its own time series. It is not a valid topic name, so it cannot clash. */
const OTHERS = '(others)'

export function describeMember(metrics: Metrics, needs: Needs): void {
  const { brokerId, partitions, metadata, filters, clock } = needs
  const state = (): MetadataState => metadata.source.state
  const surveys = new PartitionSurveys({
    replicas: () => partitions.replicas.values(),
    state,
    filters,
    clock,
  })
  metrics.gauge('sluice_broker_info', 'Always 1; the label is the broker id', () => [
    [{ broker: String(brokerId) }, 1],
  ])
  describePartitions(metrics, surveys, needs)
  describeTopics(metrics, needs)
  describeConsumers(metrics, surveys, needs)
  describeDatabase(metrics, needs)
  needs.copying.logRecovery.describe(metrics)
  metrics.gauge('sluice_brokers', 'Brokers in the cluster, by health status', () => {
    const brokers = state().brokers()
    const dead = brokers.filter(({ id }) => state().healthCheck('broker', id)?.status === 'dead').length
    return [
      [{ status: 'alive' }, brokers.length - dead],
      [{ status: 'dead' }, dead],
    ]
  })
  metrics.gauge('sluice_metadata_leader', '1 on the metadata leader, 0 on other brokers', () =>
    metadata.replica.serving ? 1 : 0,
  )
}

function describePartitions(
  metrics: Metrics,
  surveys: PartitionSurveys,
  { partitions, metadata, verification }: Needs,
): void {
  metrics.gauge('sluice_cluster_partitions', 'Partitions in the cluster', () =>
    metadata.source.state.topics().reduce((sum, topic) => sum + topic.partitions.length, 0),
  )
  metrics.gauge('sluice_partitions', 'Partition replicas on this broker, by role', async () => {
    const { leading, following, leaderless } = await surveys.read()
    return [
      [{ role: 'leader' }, leading],
      [{ role: 'follower' }, following],
      [{ role: 'leaderless' }, leaderless],
    ]
  })
  metrics.gauge(
    'sluice_under_replicated_partitions',
    'Partitions led by this broker that have an unreachable replica, or one that needs a snapshot',
    async () => (await surveys.read()).underReplicated,
  )
  metrics.gauge(
    'sluice_replication_lag_entries',
    'Committed log entries that a follower has not replicated, summed over the partitions led by this broker',
    async () => Array.from((await surveys.read()).behind, ([id, count]) => [{ follower: String(id) }, count]),
  )
  metrics.counter(
    'sluice_elections_total',
    'Partition leader elections won by this broker',
    () => partitions.limits.counts.elections,
  )
  metrics.counter(
    'sluice_replica_differences_total',
    'Offset ranges in which the replica comparison found a difference',
    () => verification.findings.counts.differences,
  )
}

function describeTopics(metrics: Metrics, { partitions, metadata }: Needs): void {
  const { counts } = partitions.limits
  const read = (value: 'publishedMessages' | 'publishedBytes' | 'readMessages') => (): [Labels, number][] => {
    counts.retain((topic) => metadata.source.state.topic(topic) !== undefined)
    return [...counts.topics, [OTHERS, counts.others] as const].map(([topic, traffic]) => [
      { topic },
      traffic[value],
    ])
  }
  metrics.counter(
    'sluice_topic_published_messages_total',
    'Messages published to partitions led by this broker',
    read('publishedMessages'),
  )
  metrics.counter(
    'sluice_topic_published_bytes_total',
    'Bytes of record batches published to partitions led by this broker',
    read('publishedBytes'),
  )
  metrics.counter(
    'sluice_topic_read_messages_total',
    'Messages sent to read managers from partitions led by this broker',
    read('readMessages'),
  )
}

function describeConsumers(
  metrics: Metrics,
  surveys: PartitionSurveys,
  { metadata, kafkaLags }: Needs,
): void {
  const read = (value: keyof ConsumerLag) => async (): Promise<[Labels, number][]> => {
    const [{ consumers }, lags] = await Promise.all([surveys.read(), value === 'unread' ? kafkaLags() : []])
    const sorted = Array.from(
      consumers,
      ([id, lag]) => [id, lag, seriesRank(metadata.source.state, id)] as const,
    ).sort(([, a, rankA], [, b, rankB]) => rankA - rankB || b.unread - a.unread)
    const own = sorted.slice(0, CONSUMER_SERIES_MAX).flatMap(([id, lag]): [Labels, number][] => {
      const consumer = metadata.source.state.consumer(id)
      if (consumer === undefined) return []
      const { topic, groupName } = consumer
      const group = groupName === undefined ? {} : { group: groupName }
      return [[{ topic, consumer: String(id), ...group }, lag[value]]]
    })
    const kafka = lags.map(({ topic, group, lag }): [Labels, number] => [
      { topic, consumer: `kafka:${group}`, group, protocol: 'kafka' },
      lag,
    ])
    const others =
      sorted.slice(CONSUMER_SERIES_MAX).reduce((sum, [, lag]) => sum + lag[value], 0) +
      kafka.slice(CONSUMER_SERIES_MAX).reduce((sum, [, lag]) => sum + lag, 0)
    return [...own, ...kafka.slice(0, CONSUMER_SERIES_MAX), [{ topic: OTHERS, consumer: OTHERS }, others]]
  }
  metrics.gauge(
    'sluice_consumer_lag_messages',
    'Consumer lag in messages, summed over the partitions led by this broker, or for a Kafka group, over all partitions at its coordinator',
    read('unread'),
  )
  metrics.gauge(
    'sluice_consumer_leased_messages',
    'Messages leased to a worker and not yet acknowledged, in partitions led by this broker',
    read('leased'),
  )
}

function describeDatabase(
  metrics: Metrics,
  { config, partitions, copying, upkeep, diskShortage, flushStall }: Needs,
): void {
  const { flusher, flushSeconds } = partitions
  metrics.gauge(
    'sluice_database_up',
    '0 while the database rejects writes or does not respond, otherwise 1',
    () => (flusher.failing || upkeep.databaseWatch.failure !== undefined ? 0 : 1),
  )
  metrics.gauge(
    'sluice_database_pending_bytes',
    'Bytes of record batches in the write-ahead log that have not been flushed to the database',
    () => flusher.unflushedBytes,
  )
  metrics.gauge(
    'sluice_database_pending_limit_bytes',
    'Limit on unflushed bytes above which the broker rejects produce requests',
    () => config.unflushedBytesMax,
  )
  metrics.gauge(
    'sluice_database_flush_stalled_seconds',
    'How long a flush of messages or metadata has been failing or hanging; 0 while flushes succeed',
    () => (flushStall()?.durationMs ?? 0) / 1000,
  )
  metrics.histogram(
    'sluice_database_flush_duration_seconds',
    'Duration of the transactions that flush messages to the database',
    () => flushSeconds,
  )
  metrics.gauge(
    'sluice_database_recovering_partitions',
    'Partitions being copied from other brokers because the database has lost them',
    () => copying.recovery.recoveries.length,
  )
  copying.repair.findings.describe(metrics)
  upkeep.compression.describe(metrics)
  metrics.gauge(
    'sluice_publishing_refused',
    '1 while this broker rejects produce requests, by reason',
    () => [
      [{ reason: 'database' }, flusher.backlogBytes() > config.unflushedBytesMax ? 1 : 0],
      [{ reason: 'disk' }, diskShortage() === undefined ? 0 : 1],
    ],
  )
}
