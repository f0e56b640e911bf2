import type { PartitionClient } from '@sluice/broker-client'
import type { Clock, Random } from '@sluice/foundation'
import type { Stores } from '@sluice/persistence'
import type { Logger } from 'pino'
import type { BrokerPeers } from '../broker-peers.js'
import type { PartitionReader } from '../delivery/reading/partition-reader.js'
import type { KafkaConfig } from '../kafka-config.js'
import type { MetadataSource } from '../metadata/metadata-source.js'
import type { ReplicaSet } from '../placement/replica-set.js'
import type { KafkaLeaders } from './kafka-leaders.js'
import type { KafkaTopics } from './kafka-topics.js'

export interface KafkaParts {
  readonly brokerId: number
  readonly config: KafkaConfig
  readonly source: MetadataSource
  /** Returns true while this broker's disk delays its copy of the metadata. */
  readonly isLagging: () => boolean
  readonly replicas: Pick<ReplicaSet, 'get' | 'all'>
  readonly reader: PartitionReader
  readonly stores: Stores
  /** Queries partitions that other brokers lead. */
  readonly client: Pick<
    PartitionClient,
    'offsets' | 'position' | 'kafkaLowestOffsets' | 'transactionOutcomes'
  >
  readonly topics: KafkaTopics
  readonly leaders: KafkaLeaders
  readonly peers: Pick<BrokerPeers, 'link'>
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
}
