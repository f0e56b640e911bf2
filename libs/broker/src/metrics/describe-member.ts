import type { FlushStall } from '@sluice/contracts'
import type { MetadataState } from '@sluice/metadata'
import type { Labels, Metrics } from '@sluice/service'
import type { Copying } from '../copying/open-copying.js'
import type { MemberParts } from '../member-parts.js'
import type { Partitions } from '../partition/open-partitions.js'
import type { Upkeep } from '../upkeep/open-upkeep.js'
import { type ConsumerLag, PartitionSurveys } from './partition-survey.js'

interface Needs extends Pick<MemberParts, 'brokerId' | 'config' | 'clock' | 'diskShortage'> {
  readonly partitions: Partitions
  readonly flushStall: () => FlushStall | undefined
  readonly copying: Pick<Copying, 'recovery'>
  readonly upkeep: Pick<Upkeep, 'databaseWatch' | 'check'>
  readonly metadata: {
    readonly source: { readonly state: MetadataState }
    readonly replica: { readonly serving: boolean }
  }
}

/** Consumers with series of their own: those with the most unread messages. */
const CONSUMERS_MAX = 1000
/** In place of the name of a topic or consumer, for all that have no series of their own. No topic has such a name. */
const OTHERS = '(others)'

/** What a broker says of its partitions, of those who read them, and of the cluster as it knows it. */
export function describeMember(metrics: Metrics, needs: Needs): void {
  const { brokerId, partitions, metadata, clock } = needs
  const state = (): MetadataState => metadata.source.state
  const surveys = new PartitionSurveys({ replicas: () => partitions.replicas.values(), state, clock })
  metrics.gauge('sluice_broker_info', 'Always 1; its label says which broker this is', () => [
    [{ broker: String(brokerId) }, 1],
  ])
  describePartitions(metrics, surveys, needs)
  describeTopics(metrics, needs)
  describeConsumers(metrics, surveys, state)
  describeDatabase(metrics, needs)
  metrics.gauge('sluice_brokers', 'Brokers of the cluster, by whether they were heard of lately', () => {
    const brokers = state().brokers()
    const dead = brokers.filter(({ id }) => state().healthCheck('broker', id)?.status === 'dead').length
    return [
      [{ status: 'alive' }, brokers.length - dead],
      [{ status: 'dead' }, dead],
    ]
  })
  metrics.gauge('sluice_metadata_leader', '1 on the broker that leads the metadata, 0 on the others', () =>
    metadata.replica.serving ? 1 : 0,
  )
}

function describePartitions(
  metrics: Metrics,
  surveys: PartitionSurveys,
  { partitions, metadata, upkeep }: Needs,
): void {
  metrics.gauge('sluice_cluster_partitions', 'Partitions that exist in the cluster', () =>
    metadata.source.state.topics().reduce((sum, topic) => sum + topic.partitions.length, 0),
  )
  metrics.gauge('sluice_partitions', 'Replicas on this broker, by what they are', async () => {
    const { leading, following, leaderless } = await surveys.read()
    return [
      [{ role: 'leader' }, leading],
      [{ role: 'follower' }, following],
      [{ role: 'leaderless' }, leaderless],
    ]
  })
  metrics.gauge(
    'sluice_under_replicated_partitions',
    'Partitions led here of which a replica does not answer, or is far behind',
    async () => (await surveys.read()).underReplicated,
  )
  metrics.gauge(
    'sluice_replication_lag_entries',
    'Committed log entries that another broker lacks, of the partitions led here',
    async () => Array.from((await surveys.read()).behind, ([id, count]) => [{ follower: String(id) }, count]),
  )
  metrics.counter(
    'sluice_elections_total',
    'How often this broker became the leader of a partition',
    () => partitions.limits.counts.elections,
  )
  metrics.counter(
    'sluice_replica_differences_total',
    'Ranges of messages in which replicas differed',
    () => upkeep.check.counters.differences,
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
    'Messages that were stored in partitions led here',
    read('publishedMessages'),
  )
  metrics.counter(
    'sluice_topic_published_bytes_total',
    'Record batches that were stored in partitions led here',
    read('publishedBytes'),
  )
  metrics.counter(
    'sluice_topic_read_messages_total',
    'Messages of partitions led here that were given to read managers',
    read('readMessages'),
  )
}

function describeConsumers(metrics: Metrics, surveys: PartitionSurveys, state: () => MetadataState): void {
  const read = (value: keyof ConsumerLag) => async (): Promise<[Labels, number][]> => {
    const { consumers } = await surveys.read()
    const sorted = [...consumers].sort(([, a], [, b]) => b.unread - a.unread)
    const own = sorted.slice(0, CONSUMERS_MAX).flatMap(([id, lag]): [Labels, number][] => {
      const consumer = state().consumer(id)
      if (consumer === undefined) return []
      const { topic, groupName } = consumer
      const group = groupName === undefined ? {} : { group: groupName }
      return [[{ topic, consumer: String(id), ...group }, lag[value]]]
    })
    const others = sorted.slice(CONSUMERS_MAX).reduce((sum, [, lag]) => sum + lag[value], 0)
    return [...own, [{ topic: OTHERS, consumer: OTHERS }, others]]
  }
  metrics.gauge(
    'sluice_consumer_lag_messages',
    'Messages in partitions led here that are left for a consumer',
    read('unread'),
  )
  metrics.gauge(
    'sluice_consumer_leased_messages',
    'Messages in partitions led here that a reader has and has not acknowledged yet',
    read('leased'),
  )
}

function describeDatabase(
  metrics: Metrics,
  { config, partitions, copying, upkeep, diskShortage, flushStall }: Needs,
): void {
  const { flusher, flushSeconds } = partitions
  metrics.gauge('sluice_database_up', '0 while the database refuses messages or does not answer', () =>
    flusher.failing || upkeep.databaseWatch.failure !== undefined ? 0 : 1,
  )
  metrics.gauge(
    'sluice_database_pending_bytes',
    'Record batches that are in the log and not in the database yet',
    () => flusher.unflushedBytes,
  )
  metrics.gauge(
    'sluice_database_pending_limit_bytes',
    'From here on the broker refuses messages',
    () => config.unflushedBytesMax,
  )
  metrics.gauge(
    'sluice_database_flush_stalled_seconds',
    'How long a flush of messages or metadata has been failing or hanging; 0 while flushes succeed',
    () => (flushStall()?.durationMs ?? 0) / 1000,
  )
  metrics.histogram(
    'sluice_database_flush_duration_seconds',
    'Transactions that bring messages into the database',
    () => flushSeconds,
  )
  metrics.gauge(
    'sluice_database_recovering_partitions',
    'Partitions that are copied from other brokers because the database has lost them',
    () => copying.recovery.recoveries.length,
  )
  metrics.gauge('sluice_publishing_refused', '1 while this broker takes no messages, by the reason', () => [
    [{ reason: 'database' }, flusher.backlogBytes() > config.unflushedBytesMax ? 1 : 0],
    [{ reason: 'disk' }, diskShortage() === undefined ? 0 : 1],
  ])
}
