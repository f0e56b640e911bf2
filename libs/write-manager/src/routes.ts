import { askerOf } from '@sluice/access'
import type { ClusterClient } from '@sluice/broker-client'
import {
  parseAlterTopic,
  parseCreateTopic,
  parseProducerCall,
  parseTopicRequest,
  SCHEMAS,
} from '@sluice/contracts'
import { partitionName } from '@sluice/domain'
import type { FastifyInstance } from 'fastify'
import { addBrokerRoutes, type BrokerRouteParts } from './admin/broker-routes.js'
import type { KeyAdministration } from './admin/key-admin.js'
import { addKeyRoutes } from './admin/key-routes.js'
import { topicView } from './admin/cluster-view.js'
import { addHealthRoutes } from './admin/health-routes.js'
import { addSqlRoute } from './admin/sql-route.js'
import type { Administration } from './admin/topic-admin.js'
import { callIdentityOf } from './produce/call-identity.js'
import { produce } from './produce/produce-call.js'
import type { Publishing } from './produce/produce-service.js'

export interface RouteParts extends BrokerRouteParts {
  readonly cluster: Pick<ClusterClient, 'metadata'>
  readonly administration: Administration
  readonly publishing: Publishing
  readonly keys: KeyAdministration
  readonly messageBytesMax: number
  readonly topicPartitionsMax: number
}

const DESCRIPTION = {
  status: 'success',
  name: 'sluice',
  message: 'Sluice: a message broker. Publish with POST /producer/produce, read with GET /consumer/consume.',
  calls: [
    'POST /topics',
    'GET /topics',
    'GET /topics/{topic}',
    'PATCH /topics/{topic}',
    'DELETE /topics/{topic}',
    'POST /partition',
    'POST /producer/register',
    'POST /producer/deregister',
    'POST /producer/produce',
    'POST /consumer/register',
    'POST /consumer/deregister',
    'POST /consumer/pause',
    'POST /consumer/resume',
    'GET /consumer/consume',
    'GET /consumer/stream',
    'POST /consumer/ack',
    'POST /consumer/nack',
    'POST /consumer/release',
    'POST /consumer/extend',
    'POST /topics/{topic}/redrive',
    'POST /topics/{topic}/discard',
    'POST /consumer/seek',
    'GET /groups',
    'GET /groups/{group}',
    'PATCH /groups/{group}',
    'GET /consumer/lag',
    'GET /size',
    'POST /broker',
    'GET /brokers',
    'DELETE /broker/{broker_id}',
    'POST /broker/{broker_id}/maintenance',
    'POST /broker/{broker_id}/sql',
    'POST /rebalance',
    'GET /rebalance',
    'DELETE /rebalance',
    'GET /health-checks',
    'GET /audit-events',
    'GET /settings',
    'PATCH /settings',
    'POST /access-keys',
    'GET /access-keys',
    'DELETE /access-keys/{key_id}',
  ],
} as const

/** What this process says of itself, whatever it knows of the cluster. */
const OWN_PATHS: ReadonlySet<string | undefined> = new Set(['/', '/clock', '/health/live', '/health/ready'])

export function addRoutes(app: FastifyInstance, parts: RouteParts): void {
  const { metadata } = parts.cluster
  // Load balancers ask a manager that has just started when no other one is there. Its lists would be empty.
  app.addHook('preHandler', async ({ method, routeOptions }) => {
    if (method === 'GET' && !metadata.ready && !OWN_PATHS.has(routeOptions.url)) await metadata.refresh()
  })
  app.get('/', () => DESCRIPTION)
  addProducerRoutes(app, parts)
  addTopicRoutes(app, parts)
  addBrokerRoutes(app, parts)
  addHealthRoutes(app, parts)
  addSqlRoute(app, metadata)
  addKeyRoutes(app, parts.keys)
}

function addProducerRoutes(
  app: FastifyInstance,
  { administration, publishing, messageBytesMax }: RouteParts,
): void {
  app.post('/producer/register', { schema: SCHEMAS.registerProducer }, async (request) => {
    const { topic, topicField } = parseTopicRequest(request.body)
    const producerId = await administration.registerProducer({ topic, topicField }, askerOf(request))
    return {
      status: 'success',
      producer_id: producerId,
      topic,
      message: `Producer ID ${producerId} registered for topic ${topic}`,
    }
  })

  app.post('/producer/deregister', { schema: SCHEMAS.deregisterProducer }, async (request) => {
    const { producerId, topic } = parseProducerCall(request.body)
    await administration.deregisterProducer({ producerId, topic })
    return {
      status: 'success',
      producer_id: producerId,
      topic,
      message: `Producer ID ${producerId} deregistered from topic ${topic}`,
    }
  })

  app.post('/producer/produce', { schema: SCHEMAS.produce }, (request) =>
    produce(request.body, callIdentityOf(request), { publishing, messageBytesMax }),
  )
}

function addTopicRoutes(app: FastifyInstance, { administration, cluster }: RouteParts): void {
  app.post('/topics', { schema: SCHEMAS.createTopic }, async (request) => {
    const topic = await administration.createTopic(parseCreateTopic(request.body), askerOf(request))
    return {
      status: 'success',
      topic: topic.name,
      ...topicView(topic),
      message: `Topic ${partitionName(topic.name, 1)} created successfully`,
    }
  })

  app.get('/topics', { schema: SCHEMAS.listTopics }, () => {
    const details = Array.from(cluster.metadata.state.topics(), topicView)
    return {
      status: 'success',
      topics: details.map(({ name }) => name),
      details,
      message: `${details.length} topics`,
    }
  })

  app.get<{ Params: { topic: string } }>('/topics/:topic', { schema: SCHEMAS.getTopic }, async (request) => {
    const topic = await administration.topic(parseTopicRequest({ topic: request.params.topic }))
    return { status: 'success', topic: topic.name, ...topicView(topic), message: `Topic ${topic.name}` }
  })

  app.patch<{ Params: { topic: string } }>(
    '/topics/:topic',
    { schema: SCHEMAS.alterTopic },
    async (request) => {
      const topic = await administration.alterTopic(
        parseAlterTopic(request.params.topic, request.body),
        askerOf(request),
      )
      return {
        status: 'success',
        topic: topic.name,
        ...topicView(topic),
        message: `Topic ${topic.name} changed`,
      }
    },
  )

  app.delete<{ Params: { topic: string } }>(
    '/topics/:topic',
    { schema: SCHEMAS.deleteTopic },
    async (request) => {
      const named = parseTopicRequest({ topic: request.params.topic })
      await administration.deleteTopic(named, askerOf(request))
      return { status: 'success', topic: named.topic, message: `Topic ${named.topic} deleted successfully` }
    },
  )

  app.post('/partition', { schema: SCHEMAS.addPartition }, async (request) => {
    const partition = await administration.addPartition(parseTopicRequest(request.body), askerOf(request))
    return {
      status: 'success',
      partition,
      message: `Partition ${partition} created successfully`,
    }
  })
}
