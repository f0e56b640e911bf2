import { askerOf, type Caller, callerOf } from '@sluice/access'
import { type ClusterClient, topicNotFound } from '@sluice/broker-client'
import {
  API,
  type ResponseOf,
  type ScheduledIdRequest,
  type ScheduledPage,
  type ScheduledQuery,
  type ScheduleSet,
  sizeRejection,
} from '@sluice/contracts'
import {
  lastOfFullPage,
  checkRecurrence,
  hourlyTicksOf,
  type Recurrence,
  type ScheduledDetails,
  type ScheduledKind,
  scheduledName,
  scheduleIdOf,
  encodeRecordBatch,
  scheduleRecord,
  tickKeyHash,
  withoutEitherMark,
} from '@sluice/domain'
import { type Clock, laterTime } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import { abandonmentOf, serve } from '@sluice/service'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import { mistypedGroupRejection } from '../produce/dedup/mistyped-group.js'
import { awaitClockVote } from '../produce/delays/delay-start.js'
import {
  cancelIdempotencyKey,
  pauseIdempotencyKey,
  requestIdentityOf,
  runIdempotencyKey,
} from '../produce/request-identity.js'
import type { ScheduleLogs } from '../produce/delays/schedule-logs.js'
import { scheduledMessageOf } from '../produce/delays/scheduled-record.js'
import { checkAmbiguities } from './ambiguity-check.js'
import { recordRun, runSchedule, scheduleNotFound } from './schedule-run.js'
import { scanSchedules } from './schedule-scan.js'
import { describeAwaited, fullViewOf, nextRunOf, viewsOf } from './scheduled-views.js'

export interface ScheduleRouteParts {
  readonly cluster: Pick<ClusterClient, 'metadata' | 'partitions'>
  readonly scheduleLogs: ScheduleLogs
  readonly clock: Clock
  readonly messageBytesMax: number
}

type EditResponse = Omit<ResponseOf<'pauseSchedule'>, 'status'>

const TIME = { timeoutMs: 10_000 }
const PAGE_BYTES_MAX = 1024 * 1024

export function addScheduleRoutes(app: FastifyInstance, parts: ScheduleRouteParts): void {
  const { metadata } = parts.cluster

  serve(
    app,
    API.setSchedule,
    async ({ topic, scheduleId, recurrence: given, message, topicPurpose }, http) => {
      const recurrence = { ...given, cron: withoutEitherMark(given.cron) }
      await awaitClockVote(parts.clock, metadata)
      const dueAt = checkRecurrence(recurrence, laterTime(parts.clock))
      // The local metadata may still show a topic that has since been deleted, or its previous size limit.
      await metadata.refresh()
      const warnings = checkAmbiguities(given, message, metadata.state.settings.featureLevel)
      const bytesMax = metadata.state.topic(topic)?.settings.messageBytesMax ?? parts.messageBytesMax
      const tooLarge = sizeRejection({ messages: [message], single: true }, bytesMax)
      if (tooLarge !== undefined) throw tooLarge
      const group = message.dedupGroup
      const mistyped = group && mistypedGroupRejection(metadata.state, { topic, group, field: 'group' })
      if (mistyped) throw mistyped
      const log = await parts.scheduleLogs.open(topic, {
        by: askerOf(http),
        ...(topicPurpose !== undefined && { topicPurpose }),
      })
      const info = metadata.state.topic(topic)
      if (info === undefined) throw topicNotFound(topic, 'topic')
      const tick = scheduledMessageOf(message, info, {
        dueAt,
        name: scheduledName('recurring', scheduleId),
        keyHash: message.dedupGroup === undefined ? undefined : tickKeyHash(scheduleId),
      })
      const caller = callerOf(http)
      const details = {
        ...tick.details,
        recurrence,
        progress: {},
        setBy: caller && setByOf(caller, recurrence),
      }
      const records = [scheduleRecord({ kind: 'add', message: { ...tick, details } }, 0)]
      const set = await parts.cluster.partitions.setSchedule(
        log.groupId,
        encodeRecordBatch({ records }),
        TIME,
      )
      return { ...responseOf(scheduleId, set), ...(warnings.length > 0 && { warnings: [...warnings] }) }
    },
  )

  serve(app, API.pauseSchedule, (request, http) => setPause(parts, { ...request, isPaused: true }, http))
  serve(app, API.resumeSchedule, (request, http) => setPause(parts, { ...request, isPaused: false }, http))

  serve(app, API.runSchedule, async ({ topic, scheduleId }, http) => {
    const [tick] = (await list(parts, topic, { kind: 'named', name: scheduledName('recurring', scheduleId) }))
      .messages
    const id = runIdempotencyKey(requestIdentityOf(http).requestId, scheduleId)
    const run = await runSchedule(parts.cluster, { topic, scheduleId, tick, id, now: parts.clock.now() })
    if (!run.skipped && tick !== undefined) await recordRun(parts.cluster, topic, tick, run)
    if (!run.skipped) return { ...run, message: `Ran schedule ${scheduleId}` }
    const awaited = await describeAwaited(parts, topic, tick!)
    const reason = `its previous run, job ${run.partition}:${run.offset}:${run.timestamp}, ${awaited}`
    return { ...run, reason, message: `Skipped schedule ${scheduleId}, because ${reason}` }
  })

  serve(app, API.cancelScheduled, async (request, http) => {
    const cancelled = await cancel(parts, 'delayed', request, http)
    return {
      cancelled,
      message: cancelled
        ? `Cancelled ${request.scheduleId}`
        : `No message with the id ${request.scheduleId} is waiting`,
    }
  })

  serve(app, API.deleteSchedule, async (request, http) => {
    const deleted = await cancel(parts, 'recurring', request, http)
    return {
      deleted,
      message: deleted
        ? `Deleted schedule ${request.scheduleId}`
        : `No schedule has the id ${request.scheduleId}`,
    }
  })

  addListRoutes(app, parts)
}

function addListRoutes(app: FastifyInstance, parts: ScheduleRouteParts): void {
  serve(app, API.listAllSchedules, async (request, http) => {
    const grants = callerOf(http)?.grants
    const includes = (topic: string): boolean =>
      grants === undefined || API.listSchedules.scopes.some((need) => grants.allow(need, [topic]))
    await parts.cluster.metadata.refresh()
    const { found, ...page } = await scanSchedules(parts, { ...request, bytesMax: PAGE_BYTES_MAX, includes })
    return {
      schedules: found.map(({ topic, schedule }) => ({ topic, ...fullViewOf(parts, topic, schedule) })),
      ...page,
    }
  })

  serve(app, API.listScheduled, async ({ topic, scheduleId, after = [0, -1], countMax }, _http, reply) => {
    const query: ScheduledQuery =
      scheduleId === undefined
        ? { kind: 'waiting', from: [after[0], after[1] + 1], countMax }
        : { kind: 'named', name: scheduledName('delayed', scheduleId) }
    const { waitingCount, messages } = await list(parts, topic, query, abandonmentOf(reply.raw))
    const last = scheduleId === undefined ? lastOfFullPage(messages, countMax) : undefined
    return {
      count: waitingCount,
      messages: await viewsOf(parts, topic, messages),
      ...(last && { next: `${last.dueAt}-${last.sequence}` }),
    }
  })

  serve(app, API.listSchedules, async ({ topic, scheduleId, after = '', countMax }, _http, reply) => {
    const query: ScheduledQuery =
      scheduleId === undefined
        ? { kind: 'recurring', after, countMax }
        : { kind: 'named', name: scheduledName('recurring', scheduleId) }
    const { messages } = await list(parts, topic, query, abandonmentOf(reply.raw))
    const last = scheduleId === undefined ? lastOfFullPage(messages, countMax) : undefined
    return {
      schedules: await viewsOf(parts, topic, messages),
      ...(last && { next: scheduleIdOf(last.name!) }),
    }
  })
}

async function setPause(
  parts: ScheduleRouteParts,
  { topic, scheduleId, isPaused }: ScheduledIdRequest & { readonly isPaused: boolean },
  http: FastifyRequest,
): Promise<EditResponse> {
  const { metadata, partitions } = parts.cluster
  const log = await logOf(parts, topic)
  if (log === undefined) throw scheduleNotFound({ topic, scheduleId })
  if (!isPaused) await awaitClockVote(parts.clock, metadata)
  const name = scheduledName('recurring', scheduleId)
  const requestId = pauseIdempotencyKey(requestIdentityOf(http).requestId, name, isPaused)
  return responseOf(
    scheduleId,
    await partitions.pauseSchedule(log.groupId, { name, requestId, isPaused }, TIME),
  )
}

function responseOf(scheduleId: string, set: ScheduleSet): EditResponse {
  const next = nextRunOf(set)
  const message =
    next.state === 'active'
      ? `The next tick of schedule ${scheduleId} is at ${new Date(set.dueAt).toISOString()}`
      : `Schedule ${scheduleId} is ${next.state}`
  return { ...next, changed: set.isChanged, message }
}

async function cancel(
  parts: ScheduleRouteParts,
  kind: ScheduledKind,
  { topic, scheduleId }: ScheduledIdRequest,
  http: FastifyRequest,
): Promise<boolean> {
  const log = await logOf(parts, topic)
  const name = scheduledName(kind, scheduleId)
  const requestId = cancelIdempotencyKey(requestIdentityOf(http).requestId, name)
  return log !== undefined && parts.cluster.partitions.cancelScheduled(log.groupId, { name, requestId }, TIME)
}

async function list(
  parts: ScheduleRouteParts,
  topic: string,
  query: ScheduledQuery,
  signal?: AbortSignal,
): Promise<ScheduledPage> {
  const log = await logOf(parts, topic)
  return log === undefined
    ? { waitingCount: 0, messages: [] }
    : parts.cluster.partitions.listScheduled(log.groupId, query, { ...TIME, signal })
}

/** Returns a topic's schedule log, or `undefined` if nothing was ever scheduled. @throws BrokerError TOPIC_NOT_FOUND */
async function logOf(
  { cluster: { metadata } }: ScheduleRouteParts,
  topic: string,
): Promise<PartitionInfo | undefined> {
  if (metadata.state.scheduleLog(topic) === undefined) await metadata.refresh()
  if (metadata.state.topic(topic) === undefined) throw topicNotFound(topic, 'topic')
  return metadata.state.scheduleLog(topic)
}

function setByOf({ name, key }: Caller, recurrence: Recurrence): ScheduledDetails['setBy'] {
  return { name, ...(key && { keyId: key.id, hourlyTicks: hourlyTicksOf(recurrence) }) }
}
