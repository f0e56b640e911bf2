import {
  countStored,
  type ManagerDependencies,
  type ManagerParts,
  type ManagerRole,
  type RunningManager,
  startManager,
} from '@sluice/broker-client'
import { ManagerHeader } from '@sluice/contracts'
import { openPartitions, type Removal } from '@sluice/metadata'
import { BrokerAdministration } from './admin/broker-admin.js'
import { brokerClocks } from './admin/broker-clocks.js'
import { BrokerAdmission } from './admin/broker-admission.js'
import { KeyAdministration } from './admin/key-admin.js'
import { METADATA_TIMEOUT_MS } from './produce/metadata-timeout.js'
import { Administration } from './admin/topic-admin.js'
import { WRITE_MANAGER, type WriteManagerConfig } from './config.js'
import { BatchAccumulators } from './produce/batching/batch-accumulators.js'
import { PartitionGrowth } from './produce/partition-growth.js'
import { relayedProduce } from './produce/produce-handler.js'
import { ProduceService } from './produce/produce-service.js'
import { PublishedCounts } from './produce/published-counts.js'
import { PublishCheck } from './produce/publish-check.js'
import { ScheduleLogs } from './produce/delays/schedule-logs.js'
import { TracedBatches } from './produce/batching/traced-batches.js'
import { addRoutes } from './routes.js'

/** A write manager is stateless, so it may be killed at any time. */
export function startWriteManager(
  config: WriteManagerConfig,
  dependencies: ManagerDependencies,
  signal?: AbortSignal,
): Promise<RunningManager> {
  return startManager(
    { kind: WRITE_MANAGER, config, createRole: (parts) => createRole(config, parts) },
    dependencies,
    signal,
  )
}

function createRole(config: WriteManagerConfig, parts: ManagerParts): ManagerRole {
  const { clock, random, logger, tracing, closers, time, metrics, cluster, access } = parts
  const { metadata } = cluster
  const administration = new Administration({
    metadata,
    client: cluster.partitions,
    clock,
    topicPartitionsMax: config.topicPartitionsMax,
  })
  const published = new PublishedCounts()
  const traced =
    tracing === undefined
      ? undefined
      : new TracedBatches({
          tracing,
          client: cluster.partitions,
          partitionOf: (groupId) => metadata.state.partitionByGroup(groupId)?.name,
        })
  const accumulators = new BatchAccumulators({
    client: traced ?? cluster.partitions,
    clock,
    limits: {
      batchBytesMax: config.batchBytesMax,
      batchRecordsMax: config.batchRecordsMax,
      queueBytesMax: config.partitionQueueBytesMax,
      totalBytesMax: config.queueBytesMax,
      timeoutMs: config.produceTimeoutMs,
    },
    onStored: ({ topic }, note) => {
      publishCheck.stored()
      published.stored(note)
      const known = metadata.state.topic(topic)
      if (known !== undefined) growth.note(known, note)
    },
    onFailed: () => {
      publishCheck.failed()
      published.failed()
    },
  })
  published.describe(metrics, accumulators.queue)
  closers.add('accumulators', () => accumulators.close())
  const publishCheck = new PublishCheck({
    metadata,
    client: cluster.partitions,
    isFailing: (partition) => accumulators.isFailing(partition),
    clock,
    random,
  })
  const scheduleLogs = new ScheduleLogs(metadata, clock, METADATA_TIMEOUT_MS)
  const produceService = new ProduceService({
    scheduleLogs,
    topics: administration,
    metadata,
    activity: cluster.activity,
    accumulators,
    client: cluster.partitions,
    clock,
    limits: config,
    traced,
  })
  const growth = new PartitionGrowth({
    limits: config,
    add: (topic, expectedCount) => administration.grow(topic, expectedCount),
    countHeld: (topic) => countStored(cluster.partitions, openPartitions(topic), METADATA_TIMEOUT_MS),
    featureLevel: () => metadata.state.settings.featureLevel,
    spreads: (topic) => produceService.chooser.spreads(topic),
    clock,
    logger,
  })
  closers.add('partition growth', () => growth.close())
  metadata.onChange((changes) => {
    if (changes?.every(({ removed }) => removed.length === 0) === true) return
    const deleted = new Set(changes?.flatMap(({ removed }) => removed.flatMap(nameOf)))
    const exists = (topic: string): boolean =>
      !deleted.has(topic) && metadata.state.topic(topic) !== undefined
    growth.retain(exists)
    produceService.chooser.retain(exists)
    accumulators.retain((groupId) => metadata.state.partitionByGroup(groupId) !== undefined)
  })
  const admission = new BrokerAdmission({ cluster, clock })
  const brokers = new BrokerAdministration({ metadata, clock })
  return {
    bodyLimitBytes: config.bodyBytesMax,
    ready: async ({ headers }) => {
      if (headers[ManagerHeader.PUBLISH_CHECK] === undefined) return true
      return (await publishCheck.run()) || 'no partition accepts messages'
    },
    relayedRoutes: relayedProduce(produceService),
    // Stored messages stay stored, whether or not the producer receives the response.
    undelivered: () => undefined,
    serve: ({ app }) => {
      const { messageBytesMax, topicPartitionsMax } = config
      addRoutes(app, {
        cluster,
        access,
        administration,
        admission,
        brokers,
        produceService,
        scheduleLogs,
        keys: new KeyAdministration({ metadata, access, clock }),
        clock,
        messageBytesMax,
        topicPartitionsMax,
      })
      app.get('/clock', () => time.report)
      app.get('/broker-clocks', () => brokerClocks(metadata, time.clock))
    },
  }
}

function nameOf(removal: Removal): readonly string[] {
  return removal.kind === 'topic' ? [removal.name] : []
}
