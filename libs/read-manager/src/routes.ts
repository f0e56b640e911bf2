import { askerOf, type Caller, callerOf as keyHolderOf, type GuardedStreams, taskOf } from '@sluice/access'
import {
  API,
  creationCursor,
  deliveryReceipt,
  type DeliveryReceipt,
  ManagerHeader,
  pageOf,
  clientHostOf,
  type MembersResponse,
  type ResponseOf,
} from '@sluice/contracts'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import { BrokerError, filterOf, type GroupSettingsChange } from '@sluice/domain'
import { type ConsumerInfo, settingsOf, unsetFieldsOf } from '@sluice/metadata'
import { abandonmentOf, type Confirmations, serve, whenWritten } from '@sluice/service'
import type { TopicBrowser } from './browse/topic-browser.js'
import { checkScope } from './check-scope.js'
import { consumeResponse } from './consume-response.js'
import type { ConsumeService } from './consume-service.js'
import type { ConsumerGroups } from './consumer-groups.js'
import { type ConsumerOffsets, totalsOf } from './consumer-offsets.js'
import type { GroupDeletion } from './group-deletion.js'
import type { ConsumerDirectory } from './consumer-directory.js'
import { GroupNotFound } from './group-not-found.js'
import type { KafkaGroupChanges } from './kafka-group-changes.js'
import type { KafkaGroups } from './kafka-groups.js'
import type { KafkaTransactions } from './kafka-transactions.js'
import type { KeyBacklogs } from './jobs/key-backlogs.js'
import type { MemberPartitions } from './leases/member-partitions.js'
import type { MessageSettlement } from './leases/message-settlement.js'
import type { SharedPermits } from './jobs/shared-permits.js'
import type { Queues } from './queues.js'
import type { Redrive } from './redrive/redrive.js'
import { callerOf, requestFactsOf, streamClientOf } from './http-request.js'
import { settlementHandlers } from './settlement-handlers.js'
import type { ClusterStats } from './stats/cluster-stats.js'
import type { MessageStreams } from './stream/message-streams.js'

export interface RouteParts {
  readonly consumeService: ConsumeService
  readonly confirmations: Pick<Confirmations<DeliveryReceipt>, 'responding'>
  readonly offsets: ConsumerOffsets
  readonly groups: ConsumerGroups
  readonly deletion: GroupDeletion
  readonly queues: Queues
  readonly keyBacklogs: KeyBacklogs
  readonly kafkaGroups: KafkaGroups
  readonly kafkaChanges: KafkaGroupChanges
  readonly transactions: KafkaTransactions
  readonly stats: ClusterStats
  readonly streams: MessageStreams
  readonly guarded: GuardedStreams
  readonly sharedPermits: SharedPermits
  readonly settlement: MessageSettlement
  readonly redrive: Redrive
  readonly members: MemberPartitions
  readonly directory: ConsumerDirectory
  readonly browser: TopicBrowser
  readonly groupOf: (consumerId: number) => string | undefined
  readonly clusterId: () => string
  readonly lineage: (topic: string) => string
}

export function addRoutes(app: FastifyInstance, parts: RouteParts): void {
  addConsumeRoutes(app, parts)
  addPauseRoutes(app, parts)
  addPermitRoute(app, parts)
  addOffsetRoutes(app, parts)
  addLeaseRoutes(app, parts)
  addDeadLetterRoutes(app, parts)
  addGroupRoutes(app, parts)
  addQueueRoutes(app, parts)
  addKafkaGroupRoutes(app, parts)
  addTransactionRoutes(app, parts)
  addStreamRoute(app, parts)
  addBrowseRoutes(app, parts)
  addStatsRoutes(app, parts)
}

function addStatsRoutes(app: FastifyInstance, { stats, kafkaGroups }: RouteParts): void {
  serve(app, API.getOverview, async (_request, http) => {
    const overview = await stats.overview(taskOf(http))
    return { ...overview, message: `${overview.problem_count} problems` }
  })

  serve(app, API.listTopicStats, async (_request, http) => {
    const topics = await stats.topics()
    await taskOf(http).yield()
    return { topics, message: `${topics.length} topics` }
  })

  serve(app, API.listGroupStats, async (request, http) => {
    const found = await stats.groups(request, kafkaGroups, taskOf(http))
    return { ...found, message: `${found.groups.length} groups` }
  })
}

function addConsumeRoutes(
  app: FastifyInstance,
  { consumeService, confirmations, offsets, groups, deletion, directory, clusterId, lineage }: RouteParts,
): void {
  serve(app, API.registerConsumer, async (registration, http) => {
    const { topic, topicField, groupName, ack, settings } = registration
    checkDeadLetterTopic(topic, settings, keyHolderOf(http))
    for (const other of registration.otherTopics ?? []) checkScope('consume', other, keyHolderOf(http))
    const host = clientHostOf(http.headers)
    const { consumerId, ...details } =
      groupName === undefined
        ? await offsets.register(registration, host)
        : await groups.join({ ...registration, groupName, host }, askerOf(http))
    const consumer = await directory.consumer({ consumerId, topic, topicField })
    return {
      consumer_id: consumerId,
      cluster_id: clusterId(),
      ...(ack === 'each' && {
        topic_lineage: lineage(topic),
        // Only 0.10.0 reads this. Remove it in the release after 0.11.0.
        accepts_may_wait: true,
      }),
      topic,
      ...details,
      ...(groupName === undefined ? {} : { group: groupName }),
      ...(consumer.predecessors && {
        replaces: consumer.predecessors.map((one) => one.groupName),
        replaced_consumer_ids: consumer.predecessors.map((one) => one.id),
      }),
      ...(ack === 'each' ? { settings: consumerView(consumer, groups).settings } : {}),
      // Clients of the earlier system match on this wording.
      message: `Consumer ID ${consumerId} subscribed to topic ${topic}`,
    }
  })

  serve(app, API.deregisterConsumer, async (request) => {
    const { consumerId, topic } = request
    const left = await deletion.delete(request)
    return {
      consumer_id: consumerId,
      topic,
      ...(left && { left_behind: left }),
      message: `Consumer ID ${consumerId} deregistered from topic ${topic}`,
    }
  })

  for (const operation of [API.consumeByQuery, API.consumeByBody])
    serve(app, operation, async (request, http, reply) => {
      const caller = callerOf(reply)
      const delivery = await consumeService.consume({
        ...request,
        messagesMax: request.messagesMax ?? 1,
        ...requestFactsOf(http),
        caller,
      })
      const { receipt, isPending } = delivery
      if (caller.gone) consumeService.undelivered(receipt)
      const response = consumeResponse(request, delivery)
      if (delivery.leased !== undefined && receipt !== undefined && !caller.gone)
        whenWritten(reply.raw, (isSent) => isSent || consumeService.undelivered(receipt))
      if (receipt === undefined || isPending !== true || caller.gone) return response
      if (http.headers[ManagerHeader.CONFIRMS] === '1')
        reply.header(ManagerHeader.RECEIPT, deliveryReceipt.encode(receipt).toBase64())
      else confirmations.responding(receipt, reply.raw)
      return response
    })
}

/** Begins a message. The users of a group know it by its name, and rarely see its consumer id. */
function subjectOf(
  { consumerId, topic }: { readonly consumerId: number; readonly topic: string },
  groupOf: RouteParts['groupOf'],
): string {
  const group = groupOf(consumerId)
  return group === undefined ? `Consumer ID ${consumerId}` : `Group ${group} in ${topic}`
}

function addPauseRoutes(app: FastifyInstance, { offsets, groups, groupOf }: RouteParts): void {
  serve(app, API.pauseConsumer, async ({ consumerId, topic }) => {
    await offsets.pause({ consumerId, topic }, true)
    const message = `${subjectOf({ consumerId, topic }, groupOf)} is paused`
    return { consumer_id: consumerId, topic, paused: true, message }
  })

  serve(app, API.resumeConsumer, async ({ consumerId, topic, keepsReplacement, isForced }) => {
    const identity = { consumerId, topic }
    const successors = await (keepsReplacement
      ? groups.resumeUnlessReplaced(identity)
      : groups.resume(identity, { isForced }))
    const message = `${subjectOf(identity, groupOf)} is not paused`
    const response = { consumer_id: consumerId, topic, paused: false, message }
    if (successors === undefined) return response
    if (keepsReplacement)
      return {
        ...response,
        paused: true,
        replaced_by: successors,
        message: `${subjectOf(identity, groupOf)} stays paused, because another group replaces it`,
      }
    const effect =
      successors.length === 0
        ? 'This cancelled its replacement, which was in progress.'
        : `This undid its replacement by ${successors.join(', ')}, so each of these groups now runs the jobs.`
    return { ...response, was_replaced_by: successors, message: `${message}. ${effect}` }
  })
}

/**
 * Requires the right to publish to a custom dead-letter topic, because a consumer can name any topic.
 * @throws BrokerError FORBIDDEN
 */
function checkDeadLetterTopic(
  topic: string,
  { deadLetterTopic }: GroupSettingsChange,
  caller: Caller | undefined,
): void {
  if (deadLetterTopic !== undefined && deadLetterTopic !== `${topic}.dead`)
    checkScope('publish', deadLetterTopic, caller)
}

/** A retention needs the scope that changing it on the topic does. @throws BrokerError FORBIDDEN */
function checkGroupChange(
  { topic, leases }: Pick<ConsumerInfo, 'topic' | 'leases'>,
  settings: GroupSettingsChange,
  caller: Caller | undefined,
): void {
  checkScope('consume', topic, caller)
  checkDeadLetterTopic(topic, settings, caller)
  if (settings.retentionAckedMs !== undefined) checkScope('admin', topic, caller)
  if (settings.deadLetterRetentionMs !== undefined)
    checkScope('admin', settings.deadLetterTopic ?? leases?.deadLetterTopic ?? `${topic}.dead`, caller)
}

function addQueueRoutes(app: FastifyInstance, { queues, groups }: RouteParts): void {
  serve(app, API.createQueue, async (request, http) => {
    const caller = keyHolderOf(http)
    const creation = { ...request, host: clientHostOf(http.headers), by: askerOf(http) }
    const { groups: created, warnings } = await queues.create(
      creation,
      (topic, { exists, group, predecessor }, settings) => {
        checkGroupChange(group ?? { topic }, settings, caller)
        // A replacement can inherit its dead-letter topic.
        if (group === undefined && predecessor !== undefined) checkGroupChange(predecessor, settings, caller)
        if (!exists) checkScope('admin', topic, caller)
      },
    )
    return {
      group: request.groupName,
      topics: created.map((consumer) => consumerView(consumer, groups)),
      ...(warnings.length > 0 && { warnings }),
      message: `Queue ${request.groupName} is ready`,
    }
  })

  const pauseView = (group: string, paused: boolean) => ({
    group,
    paused,
    message: `Queue ${group} is ${paused ? 'paused' : 'not paused'}`,
  })
  for (const operation of [API.pauseQueue, API.resumeQueue])
    serve(app, operation, async (queue, http) => {
      for (const topic of queue.topics) checkScope('consume', topic, keyHolderOf(http))
      const isPaused = operation === API.pauseQueue
      await queues.setPaused(queue, isPaused)
      return pauseView(queue.groupName, isPaused)
    })

  serve(app, API.getQueueStatus, async (queue, http) => {
    const caller = keyHolderOf(http)
    if (caller?.grants.allow('view', []) === false)
      for (const topic of queue.topics) checkScope('consume', topic, caller)
    return pauseView(queue.groupName, await queues.isPaused(queue))
  })
}

function addStreamRoute(app: FastifyInstance, { streams, guarded }: RouteParts): void {
  serve(app, API.stream, async (request, http, reply) => {
    const lastEventId = http.headers['last-event-id']?.toString()
    const stream = await streams.open({ ...request, lastEventId, requestId: http.id })
    guarded.add(http.raw.socket, keyHolderOf(http))
    await stream.run(streamClientOf(reply))
    reply.raw.end()
    return undefined
  })
}

function addGroupRoutes(app: FastifyInstance, { groups, kafkaGroups }: RouteParts): void {
  serve(app, API.listGroups, async ({ kafkaAfter, ...page }, http) => {
    const task = taskOf(http)
    const isKafkaPage = kafkaAfter !== undefined
    const all = isKafkaPage && page.after === undefined ? [] : await groups.all()
    await task.yield()
    const { rows: consumers, ...next } = pageOf(all, page, ({ createdAt, id }) =>
      creationCursor(createdAt, id),
    )
    const kafka = isKafkaPage || page.after === undefined ? await kafkaGroups.list(kafkaAfter) : {}
    await task.yield()
    return {
      groups: consumers.map((consumer) => ({
        group: consumer.groupName!,
        protocol: 'sluice' as const,
        ...consumerView(consumer, groups),
      })),
      ...next,
      ...kafka,
      message: `${consumers.length + (kafka.kafka_groups?.length ?? 0)} groups`,
    }
  })

  serve(app, API.getGroup, async (group) => {
    const topics = (await groups.positions(group)).map(
      ({ consumer, partitions, membership, leftBehind }) => ({
        protocol: 'sluice' as const,
        ...consumerView(consumer, groups),
        ...totalsOf(partitions),
        partitions,
        ...(membership === undefined ? {} : membersView(consumer, membership)),
        ...(leftBehind && { left_behind: leftBehind }),
      }),
    )
    const kafka = await kafkaGroups.find(group, { mayBeUnavailable: topics.length > 0 })
    if (topics.length === 0 && kafka.kafka_group === undefined) throw new GroupNotFound(group)
    const names = new Set([...topics, ...(kafka.kafka_group?.topics ?? [])].map(({ topic }) => topic))
    return { group, topics, ...kafka, message: `Group ${group} consumes ${names.size} topics` }
  })

  serve(app, API.getTopicGroup, async ({ topic, groupName }) => {
    const consumer = await groups.inTopic(topic, groupName)
    const unsetFields = unsetFieldsOf(consumer)
    return {
      group: groupName,
      ...consumerView(consumer, groups),
      ...(unsetFields && { unset_settings: unsetFields }),
      dead_letter_topic_users: groups.countDeadLetterUsers(consumer),
    }
  })

  serve(app, API.alterGroup, async (change, http) => {
    const caller = keyHolderOf(http)
    const authorize = (group: ConsumerInfo): void => checkGroupChange(group, change.settings, caller)
    const changed = await groups.alter(change, { by: askerOf(http), authorize })
    const topics = changed.map((consumer) => consumerView(consumer, groups))
    const warnings = groups.retentionWarnings(changed, change.settings)
    const group = change.groupName
    const where = topics.length === 1 ? '1 topic' : `${topics.length} topics`
    return {
      group,
      topics,
      ...(warnings.length > 0 && { warnings }),
      message: `Changed group ${group} in ${where}`,
    }
  })
}

function addKafkaGroupRoutes(app: FastifyInstance, { kafkaChanges }: RouteParts): void {
  serve(app, API.seekKafkaGroup, async (request) => ({
    partitions: await kafkaChanges.seek(request),
    message: `Moved Kafka group ${request.group} in ${request.topic}`,
  }))

  serve(app, API.deleteKafkaGroup, async ({ group, topic }, http) => {
    const caller = keyHolderOf(http)
    if (topic === undefined && caller?.grants.allow('admin:*', []) === false)
      throw new BrokerError(
        'FORBIDDEN',
        `${caller.name} needs the scope admin:* to delete a group in all topics`,
        { outcome: 'no' },
      )
    const topics = await kafkaChanges.delete(group, topic)
    return {
      group,
      topics,
      message: `Deleted Kafka group ${group}${topic === undefined ? '' : ` in ${topic}`}`,
    }
  })
}

function addTransactionRoutes(app: FastifyInstance, { transactions }: RouteParts): void {
  serve(app, API.listTransactions, async (query) => {
    const listing = await transactions.list(query)
    return { ...listing, message: `${listing.transactions.length} transactions` }
  })

  serve(app, API.abortTransaction, async (request, http) => ({
    ...(await transactions.abort(request, askerOf(http))),
    message: `Aborted transaction ${JSON.stringify(request.transactionalId)}, and fenced its producer`,
  }))

  serve(app, API.freeTransactionalId, async ({ transactionalId }, http) => ({
    ...(await transactions.free(transactionalId, askerOf(http))),
    message: `Freed transactional id ${JSON.stringify(transactionalId)}`,
  }))
}

type ConsumerView = ResponseOf<'alterGroup'>['topics'][number]

function consumerView(consumer: ConsumerInfo, groups: ConsumerGroups): ConsumerView {
  const { id, topic, ack, autoOffsetReset, isPaused = false } = consumer
  const { filter } = consumer.leases ?? {}
  const settings = {
    auto_offset_reset: autoOffsetReset,
    ...settingsOf(consumer),
    ...(filter && { filter: filterOf(filter) }),
  }
  const successors = groups.replacedBy(consumer)
  return {
    topic,
    consumer_id: id,
    ack,
    paused: isPaused,
    ...(successors && { replaced_by: successors }),
    settings,
  }
}

function membersView(
  { topic }: ConsumerInfo,
  { members, moves }: MembersResponse,
): Pick<ResponseOf<'getGroup'>['topics'][number], 'members' | 'moves'> {
  const nameOf = (partition: number): string => `${topic}.${partition}`
  return {
    members: members.map(({ member, partitions }) => ({ member, partitions: partitions.map(nameOf) })),
    moves: moves.map(({ partition, from, ...move }) => ({
      partition: nameOf(partition),
      ...(from !== undefined && { from }),
      ...move,
    })),
  }
}

function addBrowseRoutes(app: FastifyInstance, { browser, keyBacklogs, lineage }: RouteParts): void {
  serve(app, API.listKeys, ({ topic, group, countMax }, _http, reply) =>
    keyBacklogs.largest(topic, group, countMax, abandonmentOf(reply.raw)),
  )

  serve(app, API.listPartitions, async ({ topic }, http, reply) => ({
    topic,
    partitions: await browser.until(abandonmentOf(reply.raw)).places(topic, taskOf(http)),
  }))

  serve(app, API.browseMessages, async (request, http, reply) => {
    const { messages, partitions } = await browser
      .until(abandonmentOf(reply.raw))
      .browse(request, taskOf(http))
    return Buffer.concat([
      Buffer.from('{"status":"success","messages":['),
      messages,
      Buffer.from(`],"partitions":${JSON.stringify(partitions)}`),
      Buffer.from(`,"topic_lineage":${JSON.stringify(lineage(request.topic))}}`),
    ])
  })
}

function addPermitRoute(app: FastifyInstance, { sharedPermits, directory }: RouteParts): void {
  serve(app, API.takePermits, async ({ otherTopics, demand, ...identity }, http) => {
    for (const topic of otherTopics) checkScope('consume', topic, keyHolderOf(http))
    const consumer = await directory.consumer(identity)
    const { granted, retryAfterMs } = await sharedPermits.take(consumer, otherTopics, demand)
    return { permits: granted, retry_after_ms: retryAfterMs, message: `${granted} permits` }
  })
}

function addLeaseRoutes(app: FastifyInstance, { settlement, offsets, members, directory }: RouteParts): void {
  serve(app, API.leave, async ({ member, ...consumer }) => {
    await members.leave(await directory.consumer(consumer), member)
    return { member, message: `Member ${member} left, and its partitions are reassigned` }
  })

  const handlers = settlementHandlers({ settlement, offsets })
  serve(app, API.acknowledge, handlers.acknowledge)
  serve(app, API.nack, handlers.nack)
  serve(app, API.release, handlers.release)
  serve(app, API.extend, handlers.extend)
}

function addDeadLetterRoutes(app: FastifyInstance, { redrive }: RouteParts): void {
  const checkOriginFor = (http: FastifyRequest) => (topic: string) =>
    checkScope('publish', topic, keyHolderOf(http))

  serve(app, API.redrive, async (request, http) => {
    const { skipReason, hint, ...counts } = await redrive.redrive(request, checkOriginFor(http))
    const { moved, republished, skipped, left } = counts
    const message = [
      `${request.isDryRun ? 'Would redrive' : 'Redrove'} ${moved} of the dead letters: ${moved - republished} to the group that failed, ${republished} to the whole topic.`,
      `Left in ${request.topic}: ${left}.${hint}`,
      ...(skipReason === undefined ? [] : [`Skipped: ${skipped}. The first reason: ${skipReason.message}`]),
    ].join(' ')
    return { topic: request.topic, dry_run: request.isDryRun, ...counts, message }
  })

  serve(app, API.discard, async (request, http) => {
    const { left } = await redrive.discard(request, checkOriginFor(http))
    const { topic, offset } = request
    const message = `Discarded the dead letter at offset ${offset}. Left in ${topic}: ${left}.`
    return { topic, left, message }
  })
}

function addOffsetRoutes(app: FastifyInstance, { offsets, groups, directory, groupOf }: RouteParts): void {
  serve(app, API.seek, async (request) => {
    const moved = await offsets.seek(request)
    return { ...moved, message: `${subjectOf(request, groupOf)} moved to the new position` }
  })

  serve(app, API.lag, async (request) => {
    const partitions = await offsets.lag(request)
    const successors = groups.replacedBy(await directory.consumer(request))
    return { ...totalsOf(partitions), partitions, ...(successors && { replaced_by: successors }) }
  })

  serve(app, API.size, async (request) => {
    const size = totalsOf(await offsets.lag(request)).lag
    // Clients of the earlier system match on this wording.
    const message = `${size} messages left in topic ${request.topic} for consumer ID ${request.consumerId}`
    return { size, message }
  })
}
