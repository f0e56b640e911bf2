import { askerOf, type Caller, callerOf as keyHolderOf, type GuardedStreams } from '@sluice/access'
import {
  type MembersAnswer,
  type NamedSettings,
  parseAck,
  parseAckMessages,
  parseAlterGroup,
  parseBrowse,
  parseConsumerCall,
  parseConsumeRequest,
  parseDiscard,
  parseExtend,
  parseLeave,
  parseNack,
  parseRedrive,
  parseRegisterConsumer,
  parseSeek,
  parseStreamRequest,
  SCHEMAS,
} from '@sluice/contracts'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { BrokerError, toConsumerGroupName, toTopicName } from '@sluice/domain'
import { type ConsumerInfo, settingsOf } from '@sluice/metadata'
import type { TopicBrowser } from './browse/topic-browser.js'
import { consumeAnswer } from './consume-answer.js'
import type { ConsumeService } from './consume-service.js'
import type { ConsumerGroups } from './consumer-groups.js'
import { type ConsumerOffsets, totalsOf } from './consumer-offsets.js'
import type { ConsumerDirectory } from './consumer-directory.js'
import type { MemberPartitions } from './leases/member-partitions.js'
import type { MessageSettlement } from './leases/message-settlement.js'
import type { Redrive } from './redrive/redrive.js'
import { callerOf, callFactsOf, inputOf, streamClientOf } from './request-call.js'
import type { MessageStreams } from './stream/message-streams.js'

export interface RouteParts {
  readonly consumeService: ConsumeService
  readonly offsets: ConsumerOffsets
  readonly groups: ConsumerGroups
  readonly streams: MessageStreams
  readonly guarded: GuardedStreams
  readonly settlement: MessageSettlement
  readonly redrive: Redrive
  readonly members: MemberPartitions
  readonly directory: ConsumerDirectory
  readonly browser: TopicBrowser
}

export function addRoutes(app: FastifyInstance, parts: RouteParts): void {
  addConsumeRoutes(app, parts)
  addOffsetRoutes(app, parts)
  addLeaseRoutes(app, parts)
  addDeadLetterRoutes(app, parts)
  addGroupRoutes(app, parts)
  addStreamRoute(app, parts)
  addBrowseRoutes(app, parts)
}

function addConsumeRoutes(
  app: FastifyInstance,
  { consumeService, offsets, groups, directory }: RouteParts,
): void {
  app.post('/consumer/register', { schema: SCHEMAS.registerConsumer }, async (request) => {
    const registration = parseRegisterConsumer(request.body)
    const { topic, topicField, groupName, ack, settings } = registration
    checkDeadLetterTopic(topic, settings, keyHolderOf(request))
    const consumerId =
      groupName === undefined
        ? await offsets.register(registration)
        : await groups.join({ ...registration, groupName }, askerOf(request))
    const consumer = await directory.consumer({ consumerId, topic, topicField })
    return {
      status: 'success',
      consumer_id: consumerId,
      topic,
      ...(groupName === undefined ? {} : { group: groupName }),
      ...(ack === 'each' ? { settings: settingsOf(consumer) } : {}),
      message: `Consumer ID ${consumerId} subscribed to topic ${topic}`,
    }
  })

  app.post('/consumer/deregister', { schema: SCHEMAS.deregisterConsumer }, async (request) => {
    const { consumerId, topic } = parseConsumerCall(request.body)
    await offsets.deregister({ consumerId, topic })
    return {
      status: 'success',
      consumer_id: consumerId,
      topic,
      message: `Consumer ID ${consumerId} deregistered from topic ${topic}`,
    }
  })

  const pause = (isPaused: boolean) => async (request: FastifyRequest) => {
    const { consumerId, topic } = parseConsumerCall(request.body)
    await offsets.pause({ consumerId, topic }, isPaused)
    const message = `Consumer ID ${consumerId} is ${isPaused ? '' : 'not '}paused`
    return { status: 'success', consumer_id: consumerId, topic, paused: isPaused, message }
  }
  app.post('/consumer/pause', { schema: SCHEMAS.pauseConsumer }, pause(true))
  app.post('/consumer/resume', { schema: SCHEMAS.resumeConsumer }, pause(false))

  const consume = async (request: FastifyRequest, reply: FastifyReply): Promise<Buffer> => {
    const call = parseConsumeRequest(inputOf(request))
    const caller = callerOf(reply)
    const delivery = await consumeService.consume({
      ...call,
      messagesMax: call.messagesMax ?? 1,
      ...callFactsOf(request),
      caller,
    })
    if (caller.gone) consumeService.undelivered(delivery.receipt)
    const body = consumeAnswer(call, delivery)
    void reply.type('application/json; charset=utf-8')
    return body
  }
  app.get('/consumer/consume', { schema: SCHEMAS.consumeByQuery }, consume)
  app.post('/consumer/consume', { schema: SCHEMAS.consumeByBody }, consume)
}

/** Failed messages are published to the dead-letter topic, which can be any topic. @throws BrokerError FORBIDDEN */
function checkDeadLetterTopic(
  topic: string,
  { deadLetterTopic }: NamedSettings,
  caller: Caller | undefined,
): void {
  if (deadLetterTopic !== undefined && deadLetterTopic !== `${topic}.dead`)
    checkScope('publish', deadLetterTopic, caller)
}

/** @throws BrokerError FORBIDDEN */
function checkScope(verb: 'publish' | 'consume', topic: string, caller: Caller | undefined): void {
  if (caller?.grants.allow(`${verb}:{topic}`, [topic]) !== false) return
  const message = `${caller.name} does not allow this call, which takes ${verb}:${topic}`
  throw new BrokerError('FORBIDDEN', message, { outcome: 'no' })
}

function addStreamRoute(app: FastifyInstance, { streams, guarded }: RouteParts): void {
  app.get('/consumer/stream', { schema: SCHEMAS.stream }, async (request, reply) => {
    const lastEventId = request.headers['last-event-id']?.toString()
    const stream = await streams.open({
      ...parseStreamRequest(request.query),
      lastEventId,
      requestId: request.id,
    })
    guarded.add(request.raw.socket, keyHolderOf(request))
    const client = streamClientOf(reply)
    await stream.run(client)
    reply.raw.end()
  })
}

function addGroupRoutes(app: FastifyInstance, { groups }: RouteParts): void {
  app.get('/groups', { schema: SCHEMAS.listGroups }, async () => {
    const consumers = await groups.all()
    return {
      status: 'success',
      groups: consumers.map((consumer) => ({ group: consumer.groupName, ...consumerView(consumer) })),
      message: `${consumers.length} groups`,
    }
  })

  app.get('/groups/:group', { schema: SCHEMAS.getGroup }, async (request) => {
    const group = toConsumerGroupName((request.params as Record<string, unknown>)['group'])
    const topics = (await groups.positions(group)).map(({ consumer, partitions, readers }) => ({
      ...consumerView(consumer),
      ...totalsOf(partitions),
      partitions,
      ...(readers === undefined ? {} : readersView(consumer, readers)),
    }))
    return { status: 'success', group, topics, message: `Group ${group} reads ${topics.length} topics` }
  })

  app.patch('/groups/:group', { schema: SCHEMAS.alterGroup }, async (request) => {
    const change = parseAlterGroup((request.params as Record<string, unknown>)['group'], request.body)
    const caller = keyHolderOf(request)
    const authorize = (topic: string): void => {
      checkScope('consume', topic, caller)
      checkDeadLetterTopic(topic, change.settings, caller)
    }
    const topics = (await groups.alter(change, { by: askerOf(request), authorize })).map(consumerView)
    const group = change.groupName
    const where = topics.length === 1 ? '1 topic' : `${topics.length} topics`
    return { status: 'success', group, topics, message: `Changed group ${group} in ${where}` }
  })
}

function consumerView(consumer: ConsumerInfo): object {
  const { id, topic, ack, isPaused = false } = consumer
  return { topic, consumer_id: id, ack, paused: isPaused, settings: settingsOf(consumer) }
}

function readersView({ topic }: ConsumerInfo, { members, moves }: MembersAnswer): object {
  const nameOf = (partition: number): string => `${topic}.${partition}`
  return {
    members: members.map(({ member, partitions }) => ({ member, partitions: partitions.map(nameOf) })),
    moves: moves.map(({ partition, ...move }) => ({ partition: nameOf(partition), ...move })),
  }
}

/** For people who look at a topic. */
function addBrowseRoutes(app: FastifyInstance, { browser }: RouteParts): void {
  const topicOf = (request: FastifyRequest): unknown => (request.params as Record<string, unknown>)['topic']

  app.get('/topics/:topic/partitions', { schema: SCHEMAS.listPartitions }, async (request) => {
    const topic = toTopicName(topicOf(request), 'topic')
    return { status: 'success', topic, partitions: await browser.places(topic) }
  })

  app.get('/topics/:topic/messages', { schema: SCHEMAS.browseMessages }, async (request, reply) => {
    const { messages, partitions } = await browser.browse(parseBrowse(topicOf(request), request.query))
    void reply.type('application/json; charset=utf-8')
    return Buffer.concat([
      Buffer.from('{"status":"success","messages":['),
      messages,
      Buffer.from(`],"partitions":${JSON.stringify(partitions)}}`),
    ])
  })
}

/** For consumers that acknowledge each message. */
function addLeaseRoutes(app: FastifyInstance, { settlement, members, directory }: RouteParts): void {
  app.post('/consumer/leave', { schema: SCHEMAS.leave }, async (request) => {
    const { member, ...call } = parseLeave(request.body)
    await members.leave(await directory.consumer(call), member)
    return { status: 'success', member, message: `The partitions of ${member} go to others` }
  })

  app.post('/consumer/nack', { schema: SCHEMAS.nack }, async (request) => {
    const call = parseNack(request.body)
    await settlement.nack(call)
    const returned = call.messages.length
    return { status: 'success', returned, message: `${returned} messages were nacked` }
  })

  app.post('/consumer/release', { schema: SCHEMAS.release }, async (request) => {
    const call = parseAckMessages(request.body)
    await settlement.release(call)
    const released = call.messages.length
    return { status: 'success', released, message: `${released} messages were released` }
  })

  app.post('/consumer/extend', { schema: SCHEMAS.extend }, async (request) => {
    const call = parseExtend(request.body)
    await settlement.extend(call)
    const extended = call.messages.length
    return { status: 'success', extended, message: `There is more time for ${extended} messages` }
  })
}

function addDeadLetterRoutes(app: FastifyInstance, { redrive }: RouteParts): void {
  const checkOriginFor = (request: FastifyRequest) => (topic: string) =>
    checkScope('publish', topic, keyHolderOf(request))

  app.post<{ Params: { topic: string } }>(
    '/topics/:topic/redrive',
    { schema: SCHEMAS.redrive },
    async (request) => {
      const call = parseRedrive(request.params.topic, request.body)
      const { skipReason, ...counts } = await redrive.redrive(call, checkOriginFor(request))
      const { moved, republished, skipped, left } = counts
      const message = [
        `${call.isDryRun ? 'Would redrive' : 'Redrove'} ${moved} of the dead letters: ${moved - republished} to the group that failed, ${republished} to the whole topic.`,
        `Left in ${call.topic}: ${left}.`,
        ...(skipReason === undefined ? [] : [`Skipped: ${skipped}. The first reason: ${skipReason.message}`]),
      ].join(' ')
      return { status: 'success', topic: call.topic, dry_run: call.isDryRun, ...counts, message }
    },
  )

  app.post<{ Params: { topic: string } }>(
    '/topics/:topic/discard',
    { schema: SCHEMAS.discard },
    async (request) => {
      const call = parseDiscard(request.params.topic, request.body)
      const { left } = await redrive.discard(call, checkOriginFor(request))
      const { topic, offset } = call
      return {
        status: 'success',
        topic,
        left,
        message: `Discarded the dead letter at offset ${offset}. Left in ${topic}: ${left}.`,
      }
    },
  )
}

function addOffsetRoutes(app: FastifyInstance, { offsets, settlement }: RouteParts): void {
  app.post('/consumer/ack', { schema: SCHEMAS.acknowledge }, async (request) => {
    if (hasAckIds(request.body)) {
      const call = parseAckMessages(request.body)
      await settlement.ack(call)
      const acknowledged = call.messages.length
      return { status: 'success', acknowledged, message: `${acknowledged} messages are done` }
    }
    const call = parseAck(request.body)
    const acknowledged = await offsets.acknowledge(call)
    const message = `Consumer ID ${call.consumerId} acknowledged ${acknowledged.partition} up to ${call.offset}`
    return { status: 'success', ...acknowledged, message }
  })

  app.post('/consumer/seek', { schema: SCHEMAS.seek }, async (request) => {
    const call = parseSeek(request.body)
    const moved = await offsets.seek(call)
    return { status: 'success', partitions: moved, message: `Consumer ID ${call.consumerId} moved` }
  })

  app.get('/consumer/lag', { schema: SCHEMAS.lag }, async (request) => {
    const partitions = await offsets.lag(parseConsumerCall(inputOf(request)))
    return { status: 'success', ...totalsOf(partitions), partitions }
  })

  app.get('/size', { schema: SCHEMAS.size }, async (request) => {
    const call = parseConsumerCall(inputOf(request))
    const size = totalsOf(await offsets.lag(call)).lag
    const message = `${size} messages left in topic ${call.topic} for consumer ID ${call.consumerId}`
    return { status: 'success', size, message }
  })
}

function hasAckIds(body: unknown): boolean {
  const { ack_ids: ids = null } = (body ?? {}) as Record<string, unknown>
  return ids !== null
}
