import type { JobOptionFields } from '@sluice/domain'
import { expectationOf, type Group, jobIdOf, type Message, type Topic } from '../ledger.js'
import type { Status } from '../observation.js'
import type { Lease, Swarm } from '../swarm.js'
import { jobFinding } from './accounting.js'
import { earliestExpiryOf } from './deadlines.js'

const CLOCK_MS = 100

/** Checks that a response has passed no job of the same partition with a higher priority. */
export async function checkPriorities(
  swarm: Swarm,
  topic: Topic,
  group: Group,
  delivered: readonly Message[],
  sentAt: number,
): Promise<void> {
  const priorityOf = (message: Message): number => optionsOf(topic, message).priority ?? 0
  const known = delivered.filter(({ id }) => !topic.repeatable.has(id))
  for (const message of topic.messages) {
    const { position, wasDelivered = false } = message
    if (wasDelivered || position === undefined || position.seenAt > sentAt) continue
    const overtaker = known.find(
      (other) => other.position?.partition === position.partition && priorityOf(other) < priorityOf(message),
    )
    if (overtaker === undefined || !isDecidedByOptions(topic, group, message)) continue
    const { groups } = await swarm.request('listGroups')
    if ((groups.find(({ consumer_id: id }) => id === group.id)!.settings.order ?? 'any') !== 'any') return
    if ((await statusOf(swarm, group, message)).state === 'waiting')
      throw jobFinding('job-priority', group, message, `the less urgent ${overtaker.name} ran before it`)
  }
}

/** Call it before the model drops the job's previous lease. */
export function checkAttempt(
  { leases }: Swarm,
  topic: Topic,
  group: Group,
  message: Message,
  attempt: number,
): void {
  if (attempt > (optionsOf(topic, message).max_deliveries ?? Infinity))
    throw jobFinding('job-attempts', group, message, `attempt ${attempt} exceeds its own limit`)
  const expired = leases.find((lease) => lease.group === group && lease.message === message)
  if (expired?.hasStallLimit === true && attempt > expired.attempt && message.mayHaveUnknownLease !== true)
    throw jobFinding('job-stalls', group, message, 'a stall has used an attempt')
}

/** Checks that a nack without a delay has followed the job's own limit and backoff. */
export async function checkRetry(
  swarm: Swarm,
  topic: Topic,
  { group, message, attempt, validUntil }: Lease,
  { sentAt, isFinal }: { readonly sentAt: number; readonly isFinal: boolean },
): Promise<void> {
  if (Date.now() >= validUntil || !isDecidedByOptions(topic, group, message)) return
  const {
    max_deliveries: limit,
    retry_delay_ms: delayMs,
    retry_jitter: hasJitter,
  } = optionsOf(topic, message)
  const isLast = attempt === limit
  if (limit !== undefined && isFinal !== isLast)
    throw jobFinding(
      'job-attempts',
      group,
      message,
      `attempt ${attempt} of ${limit} was ${isFinal ? 'final' : 'not final'}`,
    )
  if (isFinal || delayMs === undefined || hasJitter !== false || attempt > 1) return
  const { state, retry_at: retryAt = Date.now() } = await statusOf(swarm, group, message)
  const startedAt = new Date(retryAt).getTime() - delayMs
  if (state === 'retrying' && (startedAt < sentAt - CLOCK_MS || startedAt > Date.now() + CLOCK_MS))
    throw jobFinding('job-backoff', group, message, `its backoff is not ${delayMs} ms`)
}

/** The model does not know the options of a tick or a copy. */
function optionsOf({ repeatable }: Topic, { id, fields }: Message): JobOptionFields {
  return repeatable.has(id) ? {} : fields
}

function isDecidedByOptions(topic: Topic, group: Group, message: Message): boolean {
  return (
    expectationOf(group, message) === 'open' &&
    message.fate === undefined &&
    earliestExpiryOf(topic, message) === Infinity
  )
}

async function statusOf(swarm: Swarm, { topic, name }: Group, { position }: Message): Promise<Status> {
  return (await swarm.request('getJob', { topic, group: name, job_id: jobIdOf(position!) })).job
}
