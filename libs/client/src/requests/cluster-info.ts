import { setTimeout as delay } from 'node:timers/promises'
import { SluiceError } from '../sluice-error.js'
import { backOffMs } from './back-off.js'
import type { ClusterRequests, RequestOptions } from './cluster-requests.js'
import { segmentOf } from './path-segment.js'

/** The partitions and main settings of a topic. */
export interface TopicDescription {
  /** The names of the partitions that accept messages, such as `orders.1`. */
  readonly partitions: readonly string[]
  /** The number of replicas that each partition should have. */
  readonly replicationFactor: number
  /** Whether every partition has that many replicas, and none is being moved. */
  readonly isReplicationSettled: boolean
  /** How long a message is kept, in milliseconds. `null` if there is no time limit. */
  readonly retentionMs: number | null
  /** How long a message is kept after every consumer has finished it, in milliseconds. Absent if there is no such limit. */
  readonly retentionAckedMs?: number
  /** When the topic was created. It distinguishes the topic from a deleted one with the same name. */
  readonly createdAt: Date
}

/** The range of offsets that a partition holds. */
export interface PartitionOffsets {
  /** The name of the partition, such as `orders.1`. */
  readonly partition: string
  /** The offset of the oldest retained message. */
  readonly start: number
  /** The offset that the next published message will have. */
  readonly end: number
}

/** A broker of the cluster. */
export interface BrokerDescription {
  /** The id of the broker. Ids are never reused. */
  readonly id: number
  /** The host name or IP address of the broker. */
  readonly host: string
  /** The port of the broker. */
  readonly port: number
  /** Whether the broker passes its health check and responds. */
  readonly isAlive: boolean
}

export async function describeTopic(
  requests: ClusterRequests,
  topic: string,
  options: RequestOptions,
): Promise<TopicDescription> {
  const response = await requests.request('GET', `topics/${segmentOf(topic, 'topic')}`, undefined, options)
  return {
    partitions: response['partitions'] as readonly string[],
    replicationFactor: response['replication_factor'] as number,
    isReplicationSettled: response['replication_settled'] === true,
    retentionMs: (response['retention_ms'] as number | undefined) ?? null,
    ...('retention_acked_ms' in response && { retentionAckedMs: response['retention_acked_ms'] as number }),
    createdAt: new Date(response['created_at'] as string),
  }
}

/** The API reports `null` offsets for a partition without a leader, so this retries until every partition has one. */
export async function listOffsets(
  requests: ClusterRequests,
  topic: string,
  options: RequestOptions,
): Promise<readonly PartitionOffsets[]> {
  const path = `topics/${segmentOf(topic, 'topic')}/partitions`
  for (let failures = 1; ; failures++) {
    const response = await requests.request('GET', path, undefined, options)
    const partitions = response['partitions'] as readonly (PartitionOffsets & { readonly damage?: string })[]
    for (const { damage } of partitions)
      if (damage !== undefined)
        throw new SluiceError('STATE_DAMAGED', damage, { retriable: false, outcome: 'no' })
    const leaderless = partitions.find(({ end }) => !Number.isInteger(end))
    if (leaderless === undefined)
      return partitions.map(({ partition, start, end }) => ({ partition, start, end }))
    const pauseMs = backOffMs(failures)
    if (performance.now() + pauseMs > options.deadline)
      throw new SluiceError('NO_QUORUM', `partition ${leaderless.partition} has no leader; retry later`, {
        retriable: true,
        outcome: 'no',
      })
    await delay(pauseMs)
  }
}

interface ReportedBroker extends Pick<BrokerDescription, 'host' | 'port'> {
  readonly broker_id: number
  readonly status: string
  /** Null if the broker does not respond. */
  readonly leads: number | null
}

export async function listBrokers(
  requests: ClusterRequests,
  options: RequestOptions,
): Promise<readonly BrokerDescription[]> {
  const { brokers } = await requests.request('GET', 'brokers', undefined, options)
  return (brokers as readonly ReportedBroker[]).map(({ broker_id: id, host, port, status, leads }) => ({
    id,
    host,
    port,
    isAlive: status === 'alive' && leads !== null,
  }))
}
