import { SluiceError } from '@sluice/client'
import type { ResponseOf } from '@sluice/contracts'
import { pick } from '../pick.js'
import { jobFinding } from './checks/accounting.js'
import { latestStartOf } from './checks/deadlines.js'
import { checkFinalNack } from './checks/final-nacks.js'
import { checkAttempt, checkPriorities, checkRetry } from './checks/job-options.js'
import { retry } from './commands/jobs.js'
import { type Fields, optionsIn } from './features/option-sets.js'
import {
  currentGroups,
  expectationOf,
  EXPECTATIONS,
  type Group,
  jobIdOf,
  type Message,
  releaseLetter,
  type Topic,
} from './ledger.js'
import { identify } from './observation.js'
import { publish } from './publisher.js'
import { addressOf, ignoreRejection, type Lease, type Swarm } from './swarm.js'

const EXTENSION_MS = 30_000

type Handler = (swarm: Swarm, lease: Lease) => Promise<unknown>

/** What a worker can do with a delivery, other than a plain ack. */
export const HANDLERS: Readonly<Record<string, Handler>> = {
  returnResult: (swarm, lease) =>
    acknowledge(swarm, lease, { [pick(swarm.random, ['results', 'result_errors'])]: { [lease.ackId]: '1' } }),
  deferAck: (swarm, lease) => acknowledge(swarm, lease, { may_wait: true }),
  async discardWithAck(swarm, lease) {
    const { group, message, ackId } = lease
    await acknowledge(swarm, lease, {
      discard: true,
      ...(swarm.chance(0.5) && { results: { [ackId]: '1' } }),
    })
    if (expectationOf(group, message) !== 'completed') return
    const { job } = await swarm.request('getJob', {
      topic: group.topic,
      group: group.name,
      job_id: jobIdOf(message.position!),
    })
    if (job.state === 'completed')
      throw jobFinding('job-state', group, message, 'its ack has not discarded it')
  },
  fail: (swarm, lease) => nack(swarm, lease, swarm.options('nack', lease.group.topic)),
  postpone: (swarm, lease) => settle(swarm, lease, 'release', swarm.options('release', lease.group.topic)),
  deadLetter: (swarm, lease) => nack(swarm, lease, { dead_letter: true }),
  async deadLetterAndRetry(swarm, lease) {
    const { group, message } = lease
    await nack(swarm, lease, { dead_letter: true })
    await retry(swarm, topicOf(swarm, group), group, message).run().catch(ignoreRejection)
  },
  /** Publishes another job with the failed one's dedup key. */
  async deadLetterAndFallBack(swarm, lease) {
    const { group, message } = lease
    await nack(swarm, lease, { dead_letter: true })
    const keyFields = Object.entries(message.fields).filter(([name]) => name.startsWith('dedup_'))
    await publish(
      swarm,
      topicOf(swarm, group),
      Object.fromEntries(keyFields.filter(([, value]) => value !== undefined)),
    )
  },
  /** Leaves the lease to a later step, or to its expiry. */
  keepRunning: () => Promise.resolve(),
  reportProgress: (swarm, { group, message, ackId }) =>
    swarm
      .sendAs(
        group,
        'extend',
        { ack_ids: [ackId], lease_ms: EXTENSION_MS, member: group.member, progress: { [ackId]: '1' } },
        message,
      )
      .catch(ignoreCode('LEASE_EXPIRED')),
}

/** Fetches some of a group's jobs, and handles them and those that are still running. */
export async function work(swarm: Swarm, topic: Topic, group: Group): Promise<void> {
  await fetchJobs(swarm, topic, group, {
    max_messages: 1 + swarm.random.below(4),
    ...swarm.options('consume', topic.name),
  })
  for (const lease of swarm.leases.filter((one) => one.group === group)) {
    const name = swarm.maybeOneOf(HANDLERS, 0.7)
    await (name === undefined ? acknowledge : HANDLERS[name]!)(swarm, lease)
    if (name !== undefined) swarm.pairs.add(topic.name, [name])
  }
}

/** Leases jobs, and checks that each may run. Returns their number. */
export async function fetchJobs(swarm: Swarm, topic: Topic, group: Group, fields: Fields): Promise<number> {
  const sentAt = Date.now()
  const response = await swarm
    .request('consumeByBody', { ...addressOf(group), member: group.member, ...fields })
    .catch(ignoreCode('OFFSET_OUT_OF_RANGE'))
  if (response === undefined || !('messages' in response)) return 0
  const delivered: Message[] = []
  for (const record of response.messages) {
    const message = identify(swarm, topic, record)
    const attempt = record.delivery_count!
    startJob(swarm, topic, group, message, { attempt, sentAt })
    // The job for which a worker has drained precedes the more urgent jobs that arrived during the drain.
    if (record.last_attempt !== true) delivered.push(message)
    swarm.leases.push({
      group,
      message,
      ackId: record.ack_id!,
      attempt,
      hasStallLimit: response.max_stalls !== undefined,
      validUntil: sentAt + response.lease_ms!,
    })
    swarm.pairs.add(topic.name, optionsIn('consume', fields))
  }
  // Such a request passes the urgent jobs that must run alone.
  if (!('defer_last_attempts' in fields)) await checkPriorities(swarm, topic, group, delivered, sentAt)
  return response.messages.length
}

/** Checks that a delivered job may run, and records it. `sentAt` is a time before the worker requested it. */
export function startJob(
  swarm: Swarm,
  topic: Topic,
  group: Group,
  message: Message,
  { attempt, sentAt }: { readonly attempt: number; readonly sentAt: number },
): void {
  swarm.journal.add({ topic: topic.name, message: message.name }, `runs in ${group.name}, attempt ${attempt}`)
  if (!currentGroups(topic).includes(group))
    throw jobFinding('job-rerun', group, message, 'it ran after the group was replaced')
  if (!EXPECTATIONS[expectationOf(group, message)].mayRun)
    throw jobFinding('job-rerun', group, message, 'it ran')
  if (latestStartOf(topic, message) < sentAt)
    throw jobFinding('job-state', group, message, 'it ran after its deadline')
  checkAttempt(swarm, topic, group, message, attempt)
  recordDelivery(topic, group, message)
  swarm.leases = swarm.leases.filter((lease) => lease.group !== group || lease.message !== message)
}

function recordDelivery(topic: Topic, group: Group, message: Message): void {
  message.wasDelivered = true
  if (expectationOf(group, message) !== 'replayed') group.jobs.set(message.name, 'open')
  releaseLetter(topic, group, message)
  if (expectationOf(group, message) === 'replayed') group.letters.add(message.name)
}

export async function acknowledge(swarm: Swarm, lease: Lease, fields: Fields = {}): Promise<void> {
  const { group, message } = lease
  const isAccepted = (await settle(swarm, lease, 'acknowledge', fields)) !== undefined
  const expected = expectationOf(group, message)
  // A seek replays a cancelling job whose handler succeeds, and rejects that ack.
  if (!isAccepted && !(expected === 'cancelling' && lease.validUntil === 0)) return
  // A late ack also succeeds for a job that has since been dead-lettered.
  if (expected === 'failed' || expected === 'cancelled') return
  group.jobs.set(
    message.name,
    EXPECTATIONS[expected].isOwed && Date.now() < lease.validUntil ? 'completed' : 'uncertain',
  )
  group.letters.delete(message.name)
}

async function nack(swarm: Swarm, lease: Lease, fields: Fields): Promise<void> {
  const sentAt = Date.now()
  const response = await settle(swarm, lease, 'nack', fields)
  if (response === undefined) return
  const isRejection = fields['dead_letter'] === true
  if (!isRejection && !('delay_ms' in fields))
    await checkRetry(swarm, topicOf(swarm, lease.group), lease, {
      sentAt,
      isFinal: response.final !== undefined,
    })
  if (isRejection || response.final !== undefined) await checkFinalNack(swarm, lease, sentAt, !isRejection)
}

/** Returns `undefined` if the lease was no longer valid. */
function settle<Id extends 'acknowledge' | 'nack' | 'release'>(
  swarm: Swarm,
  lease: Lease,
  operation: Id,
  fields: Fields,
): Promise<ResponseOf<Id> | undefined> {
  const { group, message, ackId } = lease
  swarm.leases = swarm.leases.filter((other) => other !== lease)
  const request = swarm.sendAs(group, operation, { ack_ids: [ackId], ...fields }, message)
  return request.catch(ignoreCode('LEASE_EXPIRED'))
}

function topicOf({ topics }: Swarm, group: Group): Topic {
  return topics.find(({ name }) => name === group.topic)!
}

function ignoreCode(code: SluiceError['code']): (error: unknown) => undefined {
  return (error) => {
    if (!(error instanceof SluiceError) || error.code !== code) throw error
    return undefined
  }
}
