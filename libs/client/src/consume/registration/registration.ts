import { randomBytes } from 'node:crypto'
import { hostname } from 'node:os'
import type { Reply } from '../../requests/request.js'
import type { RequestOptions, ClusterRequests } from '../../requests/cluster-requests.js'
import { createTopic } from '../../requests/create-topic.js'
import { emitWarnings } from '../../requests/response-warnings.js'
import { millisecondsOf } from '../../publish/outgoing-message.js'
import { isCode, SluiceError } from '../../sluice-error.js'
import type { ConsumerIdentity } from './consumer-identity.js'
import { type AbortableOptions, EphemeralConsumer, type EphemeralTerms } from './ephemeral-consumer.js'
import type { ConsumerOptions, WorkOptions } from '../options.js'
import { startAtOffset } from './start-at-offset.js'
import { isGroupStart, registerSuccessor } from './start-from-group.js'

interface LeaseSettings {
  readonly leaseMs: number
  readonly deliveriesMax: number
  readonly stallsMax?: number | undefined
  readonly isRateLimited: boolean
  readonly isFair?: boolean
  readonly isUnordered?: boolean
  readonly hasKeyLimits?: boolean
}

export interface Registration {
  readonly requests: ClusterRequests
  readonly timeoutMs: number
  /** The consumer's id and topic. The id changes when an ephemeral consumer registers again. */
  readonly identity: ConsumerIdentity
  readonly ephemeral: EphemeralConsumer | undefined
  readonly clusterId: string
  /** The topic's creation time, a slash, and an id of the cluster's latest restore. Undefined without leases. */
  readonly lineage?: string | undefined
  /** The groups that this one has replaced. A cluster of 0.10.0 reports none. */
  readonly predecessors: readonly { readonly id: number; readonly group: string }[]
  readonly isGroup: boolean
  readonly group?: string | undefined
  readonly workerName?: string | undefined
  /** The name of this group member. Only a group with `order: 'partition'` has named members. */
  readonly member: string | undefined
  readonly isPartitionOrdered: boolean
  readonly isTimeOrdered: boolean
  /** The group's settings as of the registration. Undefined without per-message acknowledgement. */
  readonly leases: LeaseSettings | undefined
}

export interface RegistrationRequest {
  readonly requests: ClusterRequests
  readonly timeoutMs: number
  readonly topic: string
  readonly options: ConsumerOptions & Pick<WorkOptions, 'onError'>
  /** The worker's other topics. A new group starts paused if it is paused in all of those that have it. */
  readonly otherTopics?: readonly string[] | undefined
}

/** The timeout of a cleanup request after a consumer has stopped. */
export const CLEANUP_MS = 2000

/**
 * Registers a consumer, or joins a consumer group. For a group, it creates the topic if it does not exist.
 * @throws SluiceError, or the abort reason of `signal`
 */
export async function register(request: RegistrationRequest, signal: AbortSignal): Promise<Registration> {
  const { requests, timeoutMs, topic, options, otherTopics = [] } = request
  const { group } = options
  const from = options.from ?? undefined
  const hasLeases =
    group !== undefined ||
    options.order !== undefined ||
    [options.filter, options.rateLimit, options.keyConcurrency, options.keyRateLimit].some(Boolean)
  const body = {
    topic_name: topic,
    start: from === undefined ? undefined : startOf(from),
    auto_offset_reset: options.autoOffsetReset,
    other_topics: otherTopics.length === 0 ? undefined : otherTopics,
    ...(hasLeases ? { group, ack: 'each', ...groupFields(options) } : {}),
  }
  const nextOptions = (): AbortableOptions => {
    const deadline = performance.now() + timeoutMs
    return { ...requests.startup.forConsumer(deadline, options.onError ?? undefined), signal }
  }
  const requestOptions = nextOptions()
  const join = (given: RequestOptions): Promise<Reply> => requests.post('consumer/register', body, given)
  const post = (): Promise<Reply> =>
    group === undefined
      ? registerStandalone(requests, { fields: body, hasLeases }, requestOptions)
      : isGroupStart(from)
        ? registerSuccessor(() => join(nextOptions()))
        : join(requestOptions)
  const response = await post().catch(async (error: unknown) => {
    if (from === 'kafka' || isGroupStart(from)) throw error
    // A missing topic is created for a group, which may start before the first publish. Without a group, the topic's name is
    // more likely misspelt.
    if (group === undefined || !isCode(error, 'TOPIC_NOT_FOUND')) throw error
    await createTopic(requests, { topic_name: topic }, requestOptions).catch((cause: unknown) => {
      if (!isCode(cause, 'FORBIDDEN')) throw cause
      const text = `The topic ${topic} does not exist, and creating it needs the scope admin:${topic}. Create it before you start the consumer.`
      throw new SluiceError('FORBIDDEN', text, {
        retriable: false,
        outcome: 'no',
        response: (cause as SluiceError).response,
        cause,
      })
    })
    return post()
  })
  emitWarnings(response)
  const settings = response['settings'] as ReportedSettings | undefined
  const order = settings?.order
  const isPartitionOrdered = order === 'partition'
  const identity = { consumer_id: Number(response['consumer_id']), topic_name: topic }
  const terms = response['ephemeral'] as EphemeralTerms | undefined
  const ephemeral =
    terms &&
    new EphemeralConsumer({
      requests,
      identity,
      terms,
      skipsDeleted: body.auto_offset_reset !== 'none',
      register: (again) =>
        registerStandalone(requests, { fields: { ...body, start: 'earliest' }, hasLeases }, again),
    })
  const registration = {
    requests,
    timeoutMs,
    get identity(): ConsumerIdentity {
      return ephemeral?.identity ?? identity
    },
    ephemeral,
    clusterId: response['cluster_id'] as string,
    lineage: response['topic_lineage'] as string | undefined,
    predecessors: ((response['replaced_consumer_ids'] ?? []) as readonly number[]).map((id, i) => ({
      id,
      group: (response['replaces'] as readonly string[])[i]!,
    })),
    isGroup: group !== undefined,
    group,
    workerName: group === undefined ? undefined : (options.workerName ?? processName()),
    member: group !== undefined && isPartitionOrdered ? newMember() : undefined,
    isPartitionOrdered,
    isTimeOrdered: order === 'time',
    leases: hasLeases ? leaseSettingsOf(settings!) : undefined,
  }
  if (isOffset(from))
    await startAtOffset(requests, identity, from.offset, requestOptions).then(
      (cursors) => ephemeral?.moved(cursors),
      async (error: unknown) => {
        await leave(registration)
        throw error
      },
    )
  return registration
}

function registerStandalone(
  requests: ClusterRequests,
  { fields, hasLeases }: { readonly fields: object; readonly hasLeases: boolean },
  { signal, ...limits }: AbortableOptions,
): Promise<Reply> {
  // A consumer with leases is not ephemeral, because a new registration could not restore its acknowledgements, its
  // delivery counts or the owner of its dead letters.
  const body = hasLeases ? fields : { ...fields, ephemeral: true }
  // An abort takes effect only after `CLEANUP_MS`, because the consumer cannot be deregistered without the response.
  return withLateAbort(signal, CLEANUP_MS, (late) =>
    requests.post('consumer/register', body, { ...limits, signal: late }),
  )
}

/**
 * Leaves the consumer group, or deregisters a consumer that has no group. Failures are ignored: the cluster removes a
 * member that has been inactive for the group's `leaseMs`, and an ephemeral consumer expires.
 */
export async function leave({ requests, identity, isGroup, member, ephemeral }: Registration): Promise<void> {
  ephemeral?.close()
  if (isGroup && member === undefined) return
  const path = isGroup ? 'consumer/leave' : 'consumer/deregister'
  await requests.post(path, { ...identity, member }, cleanupOptions()).catch(() => undefined)
}

export function cleanupOptions(): RequestOptions {
  return { deadline: performance.now() + CLEANUP_MS, signal: AbortSignal.timeout(CLEANUP_MS) }
}

/** @throws TypeError if the start position needs a group and there is none, or the other way round */
export function checkStart({ group, from }: ConsumerOptions): void {
  if (group === undefined && from === 'kafka')
    throw new TypeError(
      "Only a consumer group can start at a Kafka group's offsets. Set group to the Kafka group's name.",
    )
  if (isGroupStart(from) && (group === undefined || group === from.group))
    throw new TypeError(
      `Only a new group can start where group ${from.group} is. Set group to the new group's name.`,
    )
  if (group !== undefined && isOffset(from ?? 'earliest'))
    throw new TypeError(
      "A consumer group can start at a time, but not at an offset. Set from to a Date, 'earliest' or 'latest', or seek the group.",
    )
}

interface ReportedSettings {
  readonly lease_ms: number
  readonly deliveries_max: number
  readonly max_stalls?: number
  readonly order: string
  readonly rate_limit?: number
  readonly key_concurrency?: number
  readonly key_rate_limit?: number
}

function leaseSettingsOf(reported: ReportedSettings): LeaseSettings {
  return {
    leaseMs: reported.lease_ms,
    deliveriesMax: reported.deliveries_max,
    stallsMax: reported.max_stalls,
    isRateLimited: reported.rate_limit !== undefined,
    isFair: reported.order === 'fair',
    isUnordered: reported.order === 'any',
    hasKeyLimits: (reported.key_concurrency ?? reported.key_rate_limit) !== undefined,
  }
}

/**
 * Returns the group's settings as fields of a registration. Those that the user did not pass are omitted, so that the
 * group keeps its values.
 */
export function groupFields(options: ConsumerOptions): object {
  const hasBackoff = Boolean(options.backoffMs)
  return {
    order: options.order,
    window_ms: options.windowMs,
    lease_ms: options.leaseMs,
    max_deliveries: options.maxDeliveries,
    max_stalls: options.maxStalls,
    dead_letter_topic: options.deadLetterTopic,
    on_dead_letter: options.onDeadLetter,
    retry_delay_ms: options.retryDelayMs ?? options.backoffMs,
    retry_backoff: options.retryBackoff ?? (hasBackoff ? 'exponential' : undefined),
    retry_delay_max_ms: options.retryDelayMaxMs,
    retry_jitter: options.retryJitter ?? (hasBackoff ? true : undefined),
    rate_limit: options.rateLimit,
    key_concurrency: options.keyConcurrency,
    key_rate_limit: options.keyRateLimit,
    result_retention_ms: options.resultRetentionMs,
    expired_retention_ms: options.expiredRetentionMs,
    filter: options.filter,
  }
}

type Start = NonNullable<ConsumerOptions['from']>

function isOffset(from: Start | undefined): from is { readonly offset: number } {
  return typeof from === 'object' && 'offset' in from
}

export function startOf(from: Start): string | number | object {
  if (typeof from === 'string') return from
  if (isGroupStart(from)) return { group: from.group }
  return isOffset(from) ? 'earliest' : millisecondsOf(from)
}

function newMember(): string {
  return `${processName()}-${randomBytes(4).toString('hex')}`
}

function processName(): string {
  const host = hostname()
    .replaceAll(/[^A-Za-z0-9-]/g, '-')
    .slice(0, 53)
  return `${host}-${process.pid}`
}

/**
 * Calls `run` with a signal that aborts `graceMs` after `signal` does. The delay lets a cancelled request receive its
 * response, so that the caller can undo the request.
 * @throws the abort reason of `signal`, if it has already aborted
 */
async function withLateAbort<T>(
  signal: AbortSignal,
  graceMs: number,
  run: (late: AbortSignal) => Promise<T>,
): Promise<T> {
  signal.throwIfAborted()
  const late = new AbortController()
  let timer: NodeJS.Timeout | undefined
  const begin = (): void => {
    timer = setTimeout(() => late.abort(signal.reason), graceMs)
  }
  signal.addEventListener('abort', begin, { once: true })
  try {
    return await run(late.signal)
  } finally {
    signal.removeEventListener('abort', begin)
    clearTimeout(timer)
  }
}
