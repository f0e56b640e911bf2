import { type AccessControl, askerOf, taskOf } from '@sluice/access'
import type { ClusterClient } from '@sluice/broker-client'
import {
  type AlterTopicRequest,
  API,
  clientHostOf,
  creationCursor,
  currentNameOf,
  OPERATIONS,
  pageOf,
  parseProduceRequest,
  type ResponseOf,
} from '@sluice/contracts'
import { isInternalTopic, partitionName, topicSettings, toSettingFields } from '@sluice/domain'
import { endedWithin } from '@sluice/foundation'
import {
  enforcedKafkaSettings,
  growthOf,
  inheritedLimitsKeepJobs,
  isClosing,
  isReplicationSettled,
  openPartitions,
  replicatedPartitions,
  type TopicInfo,
  topicLineageOf,
  topicRetentionWarnings,
  unsetKeysOf,
} from '@sluice/metadata'
import { serve } from '@sluice/service'
import type { FastifyInstance } from 'fastify'
import { addBrokerRoutes, type BrokerRouteParts } from './admin/broker-routes.js'
import type { KeyAdministration } from './admin/key-admin.js'
import { addKeyRoutes } from './admin/key-routes.js'
import { addHealthRoutes } from './admin/health-routes.js'
import { addSqlRoute } from './admin/sql-route.js'
import type { Administration } from './admin/topic-admin.js'
import { addBackupRoutes } from './backup/backup-routes.js'
import { requestIdentityOf } from './produce/request-identity.js'
import { produce } from './produce/produce-handler.js'
import type { ProduceService } from './produce/produce-service.js'
import { addScheduleRoutes, type ScheduleRouteParts } from './scheduling/schedule-routes.js'
import { addSourceRoutes } from './scheduling/source-routes.js'

export interface RouteParts extends BrokerRouteParts, ScheduleRouteParts {
  readonly cluster: Pick<ClusterClient, 'metadata' | 'partitions'>
  readonly access: Pick<AccessControl, 'isOn'>
  readonly administration: Administration
  readonly produceService: ProduceService
  readonly keys: KeyAdministration
  readonly topicPartitionsMax: number
}

const REFRESH_MS = 1000
const DESCRIPTION = {
  status: 'success',
  name: 'sluice',
  message:
    'Sluice: a message broker. Publish with POST /topics/{topic}/messages, read with GET /consumer/consume.',
  calls: OPERATIONS.map(({ method, path }) => `${method} ${path}`),
} as const

/** The URL paths whose responses describe only this process, and so do not need the cluster metadata. */
const OWN_PATHS: ReadonlySet<string | undefined> = new Set(['/', '/clock', '/health/live', '/health/ready'])

export function addRoutes(app: FastifyInstance, parts: RouteParts): void {
  const { metadata } = parts.cluster
  // If no other manager is up, load balancers use one that has just started. Without the metadata, it would return empty lists.
  app.addHook('preHandler', async ({ method, routeOptions }) => {
    if (method === 'GET' && !metadata.ready && !OWN_PATHS.has(routeOptions.url)) await metadata.refresh()
  })
  app.get('/', () => DESCRIPTION)
  addProducerRoutes(app, parts)
  addTopicRoutes(app, parts)
  addScheduleRoutes(app, parts)
  addSourceRoutes(app, parts.cluster)
  addBrokerRoutes(app, parts)
  addHealthRoutes(app, parts)
  addSqlRoute(app, metadata)
  addKeyRoutes(app, parts.keys, parts)
  addBackupRoutes(app, parts.cluster, parts.access)
}

function addProducerRoutes(app: FastifyInstance, { administration, produceService }: RouteParts): void {
  serve(app, API.registerProducer, async (request, http) => {
    const { topic } = request
    const producerId = await administration.registerProducer(
      request,
      askerOf(http),
      clientHostOf(http.headers),
    )
    return {
      producer_id: producerId,
      topic,
      // Clients of the earlier system match on this wording.
      message: `Producer ID ${producerId} registered for topic ${topic}`,
    }
  })

  serve(app, API.deregisterProducer, async ({ producerId, topic }) => {
    await administration.deregisterProducer({ producerId, topic })
    return {
      producer_id: producerId,
      topic,
      message: `Producer ID ${producerId} deregistered from topic ${topic}`,
    }
  })

  serve(app, API.produce, (body, http) =>
    produce(parseProduceRequest(body), requestIdentityOf(http), produceService),
  )

  serve(app, API.publish, (request, http) =>
    produce(request, { ...requestIdentityOf(http), by: askerOf(http) }, produceService),
  )
}

function addTopicRoutes(app: FastifyInstance, { administration, cluster }: RouteParts): void {
  const warningsOf = (topic: TopicInfo, { change }: Pick<AlterTopicRequest, 'change'>) => {
    const warnings = topicRetentionWarnings(cluster.metadata.state, topic, change.settings)
    return warnings.length > 0 ? { warnings } : {}
  }

  const viewOf = (topic: TopicInfo) => topicView(topic, cluster.metadata.state.settings.featureLevel)

  serve(app, API.createTopic, async (request, http) => {
    const { topic, isCreated, withheld } = await administration.createTopic(request, askerOf(http))
    const warning = {
      code: 'SETTING_WITHHELD',
      message: `Topic ${topic.name} already has messages or other partitions, so it did not get ${withheld.map(currentNameOf).join(', ')}. Alter the topic if you want that.`,
    }
    return {
      topic: topic.name,
      created: isCreated,
      ...viewOf(topic),
      ...(isCreated && warningsOf(topic, request)),
      ...(withheld.length > 0 && { warnings: [warning] }),
      // Clients of the earlier system match on the first wording.
      message: isCreated
        ? `Topic ${partitionName(topic.name, 1)} created successfully`
        : `Topic ${topic.name} exists`,
    }
  })

  serve(app, API.listTopics, async (page, http) => {
    await taskOf(http).yield()
    const topics = cluster.metadata.state.topics().filter(({ name }) => !isInternalTopic(name))
    const { rows, ...next } = pageOf(topics, page, ({ createdAt, name }) => creationCursor(createdAt, name))
    const details = rows.map(viewOf)
    return {
      topics: details.map(({ name }) => name),
      details,
      ...next,
      message: `${topics.length} topics`,
    }
  })

  serve(app, API.getTopic, async (request) => {
    // A queue changes its topics' retention through a read manager. Without a metadata leader, the local copy serves.
    await endedWithin([cluster.metadata.refresh()], REFRESH_MS)
    const topic = await administration.topic(request)
    const view = viewOf(topic)
    const indexes = view.partitions.map((name, index) => ({ name, index }))
    const { state } = cluster.metadata
    const replicas = replicatedPartitions(state, topic).map(({ name, replicas: brokers }) => ({
      name,
      brokers,
    }))
    return {
      topic: topic.name,
      ...view,
      topic_lineage: topicLineageOf(state, topic.name),
      ...(topic.givenKeys !== undefined && { purpose: topic.purpose ?? null }),
      unset_settings: topicSettings()
        .filter(({ key }) => unsetKeysOf(topic).includes(key))
        .map(({ field }) => field),
      ...(inheritedLimitsKeepJobs(state, topic.name) && { default_limits_keep_jobs: true as const }),
      // Only 0.10.0 reads this. Remove it in the release after 0.11.0.
      feature_level: state.settings.featureLevel,
      replicas,
      replication_settled: isReplicationSettled(state, topic),
      kafka_partitions: indexes,
      kafka_settings: enforcedKafkaSettings(topic),
      message: `Topic ${topic.name}`,
    }
  })

  serve(app, API.alterTopic, async (request, http) => {
    const topic = await administration.alterTopic(request, askerOf(http))
    const isPending =
      request.replicationFactor !== undefined && !isReplicationSettled(cluster.metadata.state, topic)
    const pending = isPending ? '; a rebalance will add or remove replicas in the background' : ''
    return {
      topic: topic.name,
      ...viewOf(topic),
      ...(!request.ifMissing && warningsOf(topic, request)),
      message: `Topic ${topic.name} changed${pending}`,
    }
  })

  serve(app, API.deleteTopic, async (request, http) => {
    await administration.deleteTopic(request, askerOf(http))
    return { topic: request.topic, message: `Topic ${request.topic} deleted successfully` }
  })

  serve(app, API.addPartition, async (request, http) => {
    const partition = await administration.addPartition(request, askerOf(http))
    return { partition, message: `Partition ${partition} created successfully` }
  })
}

function topicView(topic: TopicInfo, featureLevel: number): ResponseOf<'listTopics'>['details'][number] {
  const growth = growthOf(topic, featureLevel)
  return {
    name: topic.name,
    partitions: openPartitions(topic).map(({ name }) => name),
    closing: topic.partitions.filter(({ number }) => isClosing(topic, number)).map(({ name }) => name),
    key_partitions: topic.keyPartitions,
    ...(growth === undefined ? {} : { growth: growth.by }),
    ...(growth === undefined || growth.by === 'off' ? {} : { growth_limit: growth.limit }),
    ...(topic.growthMax === undefined ? {} : { partitions_max: topic.growthMax }),
    replication_factor: topic.replicationFactor,
    ...toSettingFields(topic.settings),
    created_at: new Date(topic.createdAt).toISOString(),
  }
}
