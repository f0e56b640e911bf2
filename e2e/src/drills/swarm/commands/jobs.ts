import { pick } from '../../pick.js'
import { isOwed, jobFinding } from '../checks/accounting.js'
import { NOTHING } from '../checks/isolation.js'
import type { Fields } from '../features/option-sets.js'
import {
  currentGroups,
  expectationOf,
  familyOf,
  type Group,
  jobIdOf,
  KEYS,
  matches,
  type Message,
  ownerOf,
  releaseLetter,
  rivalsOf,
  type Topic,
} from '../ledger.js'
import { withdraw } from '../publisher.js'
import type { Swarm } from '../swarm.js'
import type { Action, Commands, Target } from './command.js'

/** A job that is due sooner may be released during a command. */
const RELEASE_MARGIN_MS = 3000
const ALL_UNSTARTED: Fields = { ready: false, delayed: false }
/** The fields with which a cancellation spares an unstarted job, by the job's offset modulo 9. */
const SPARED_UNSTARTED: Partial<Record<number, Fields>> = {
  2: { ready: false },
  3: ALL_UNSTARTED,
  5: { delayed: false },
}

export const JOB_COMMANDS: Commands = {
  cancelJob(swarm, target) {
    const { topic, group } = target
    const message = jobIn(swarm, target, ['waiting', 'active', 'retrying'])
    if (message === undefined) return undefined
    return {
      scope: { groups: [ownerOf(topic, group.id, message)!], messages: [message] },
      async run() {
        const fields = { topic: topic.name, group: group.name, job_id: jobIdOf(message.position!) }
        const spares = message.position!.offset % 3 === 0
        const forces = message.position!.offset % 3 === 1
        const unstarted = SPARED_UNSTARTED[message.position!.offset % 9]
        const request = {
          ...fields,
          ...(spares && { active: false }),
          ...(forces && { force: true }),
          ...unstarted,
        }
        const { job } = await swarm.send('cancelJob', request, { topic: topic.name, message: message.name })
        const wasOpen = expectationOf(ownerOf(topic, group.id, message)!, message) === 'open'
        if (spares && wasOpen && job.state === 'cancelling')
          throw jobFinding('job-state', group, message, 'it is cancelling, although active jobs were spared')
        if (unstarted === ALL_UNSTARTED && wasOpen && job.state === 'cancelled')
          throw jobFinding('job-state', group, message, 'it is cancelled, although every state was spared')
        const isHeld = swarm.leases.some(
          (lease) => lease.group === group && lease.message === message && lease.validUntil > Date.now(),
        )
        if (forces && wasOpen && isHeld && job.state === 'cancelling')
          throw jobFinding('job-state', group, message, 'a forced cancellation has left its lease')
        const isSpared =
          (spares && job.state === 'active') ||
          (Boolean(unstarted) && ['waiting', 'retrying'].includes(job.state))
        if (job.state !== 'failed' && !isSpared) recordCancellation(topic, group, message)
      },
    }
  },

  cancelDelayedJob(swarm, { topic, group, delayed }) {
    if (delayed.size === 0) return undefined
    const fields = { topic: topic.name, group: group.name }
    return {
      scope: NOTHING,
      async run() {
        const job = swarm.oneOf((await swarm.request('listJobs', { ...fields, state: 'delayed' })).jobs)
        const message = topic.messages.find(({ name }) => name === job?.message_preview)
        if (message === undefined || message.position !== undefined) return
        await swarm.send(
          'cancelJob',
          { ...fields, job_id: job!.job_id, for_all_groups: true },
          { topic: topic.name, message: message.name },
        )
        const owner = ownerOf(topic, group.id, message)!
        if (!matches(owner, message)) throw jobFinding('job-state', owner, message, 'it is listed as delayed')
        withdraw(swarm, topic, message)
      },
    }
  },

  cancelDelayedJobForGroup(swarm, { topic, group, delayed }) {
    if (delayed.size === 0) return undefined
    const fields = { topic: topic.name, group: group.name }
    return {
      scope: NOTHING,
      async run() {
        const job = swarm.oneOf((await swarm.request('listJobs', { ...fields, state: 'delayed' })).jobs)
        const message = topic.messages.find(({ name }) => name === job?.message_preview)
        if (message === undefined || message.position !== undefined) return
        if (message.dueAt < Date.now() + RELEASE_MARGIN_MS) return
        const request = { ...fields, job_id: job!.job_id, for_all_groups: false }
        await swarm.send('cancelJob', request, { topic: topic.name, message: message.name })
        await recordOwnCancellation(swarm, topic, group, message)
      },
    }
  },

  cancelJobsOfKey: (swarm, target) => cancelMany(swarm, target, { key: pick(swarm.random, KEYS) }),

  cancelSelectedJobs: (swarm, target) => cancelMany(swarm, target, selectionIn(swarm, target)),

  countSelectedJobs(swarm, target) {
    const operation = pick(swarm.random, ['cancelJobs', 'retryJobs', 'discardJobs'] as const)
    const fields = {
      ...selectionIn(swarm, target),
      ...(operation === 'cancelJobs' && { for_all_groups: false }),
      dry_run: true,
    }
    return { scope: NOTHING, run: () => sendAllPages(swarm, operation, target.group, fields) }
  },

  promoteJob: (swarm, target) => moving(swarm, target, 'promoteJob', {}),

  rescheduleJob: (swarm, target) =>
    moving(
      swarm,
      target,
      'rescheduleJob',
      swarm.chance(0.5) ? { delay_ms: 20_000 } : { deliver_at: Date.now() + 600_000 },
    ),

  retryJob(swarm, target) {
    const message = jobIn(swarm, target, ['failed', 'retrying'])
    return message && retry(swarm, target.topic, target.group, message)
  },

  retryJobsOfKey: (swarm, target) => retryMany(swarm, target, { key: pick(swarm.random, KEYS) }),

  retrySelectedJobs: (swarm, target) =>
    retryMany(swarm, target, {
      ...selectionIn(swarm, target),
      ...(swarm.chance(0.5) && { states: ['failed'] }),
    }),
}

type Selection = Fields & { readonly key?: string | undefined; readonly filter?: Group['filter'] }

export function selectionIn(swarm: Swarm, { topic }: Target): Selection {
  const type = swarm.oneOf(topic.messages)?.type
  return type === undefined || swarm.chance(0.3) ? { all: true } : { filter: { headers: { type } } }
}

export function selectedIn({ messages }: Topic, { key, filter }: Selection): readonly Message[] {
  return messages.filter(
    (message) => (key === undefined || message.key === key) && matches({ filter }, message),
  )
}

function cancelMany(swarm: Swarm, { topic, group }: Target, selection: Selection): Action {
  const ownerFor = (message: Message): Group => ownerOf(topic, group.id, message)!
  const messages = selectedIn(topic, selection).filter((message) => matches(ownerFor(message), message))
  const options = swarm.options('cancelJobs', topic.name)
  return {
    scope: { groups: familyOf(topic, group.id), messages },
    async run() {
      await sendAllPages(swarm, 'cancelJobs', group, { ...selection, ...options, for_all_groups: true })
      for (const message of messages)
        if (message.position !== undefined) recordCancellation(topic, group, message)
        else if (options['delayed'] !== false) withdraw(swarm, topic, message)
        else if (message.dueAt <= Date.now()) ownerFor(message).jobs.set(message.name, 'uncertain')
    },
  }
}

function retryMany(swarm: Swarm, { topic, group }: Target, selection: Selection): Action {
  const messages = selectedIn(topic, selection)
  return {
    scope: { groups: familyOf(topic, group.id), messages },
    async run() {
      for (const message of messages) message.wasRetried = true
      await sendAllPages(swarm, 'retryJobs', group, selection)
      for (const message of messages) recordRetry(topic, ownerOf(topic, group.id, message)!, message)
    },
  }
}

export function retry(swarm: Swarm, topic: Topic, group: Group, message: Message): Action {
  const owner = ownerOf(topic, group.id, message)!
  return {
    scope: { groups: [owner], messages: [message] },
    async run() {
      const fields = { topic: topic.name, group: group.name, job_id: jobIdOf(message.position!) }
      message.wasRetried = true
      const send = (more: Fields) =>
        swarm.send('retryJob', { ...fields, ...more }, { topic: topic.name, message: message.name })
      // Some retries first apply only to a backoff.
      const isStaged = message.position!.offset % 4 === 0
      const hasFailed = isStaged && (await swarm.request('getJob', fields)).job.state === 'failed'
      if (!isStaged || !(await send({ states: ['retrying'] })).retried) await send({})
      else if (hasFailed)
        throw jobFinding('job-state', group, message, 'a retry of backoffs has retried its failure')
      recordRetry(topic, owner, message)
    },
  }
}

function moving(
  swarm: Swarm,
  { topic, group, delayed }: Target,
  operation: 'promoteJob' | 'rescheduleJob',
  due: Fields,
): Action | undefined {
  if (delayed.size === 0) return undefined
  const fields = { topic: topic.name, group: group.name }
  return {
    scope: NOTHING,
    async run() {
      const listed = swarm.oneOf((await swarm.request('listJobs', { ...fields, state: 'delayed' })).jobs)
      const message = topic.messages.find(({ name }) => name === listed?.message_preview)
      if (message === undefined || message.position !== undefined) return
      const request = { ...fields, job_id: listed!.job_id, for_all_groups: true, ...due }
      const { job } = await swarm.send(operation, request, { topic: topic.name, message: message.name })
      message.dueAt = job.deliver_at!
      if (job.job_id !== listed!.job_id)
        throw jobFinding(
          'job-state',
          ownerOf(topic, group.id, message)!,
          message,
          'a move has changed its id',
        )
    },
  }
}

async function recordOwnCancellation(
  swarm: Swarm,
  topic: Topic,
  named: Group,
  message: Message,
): Promise<void> {
  const running = currentGroups(topic)
  message.isPartlyCancelled = true
  for (const group of familyOf(topic, named.id))
    if (matches(group, message))
      group.jobs.set(message.name, running.includes(group) ? 'cancelled' : 'uncertain')
  // If a group still needs a message that was removed, the next observation reports its loss.
  if (running.some((group) => isOwed(group, message))) return
  const { messages } = await swarm.request('listScheduled', { topic: topic.name, limit: 1000 })
  if (messages.every(({ headers }) => headers?.['id'] !== message.id)) withdraw(swarm, topic, message)
}

export function recordRetry(topic: Topic, group: Group, message: Message): void {
  if (expectationOf(group, message) !== 'failed' || !currentGroups(topic).includes(group)) return
  group.jobs.set(message.name, 'open')
  releaseLetter(topic, group, message)
}

export function recordCancellation(topic: Topic, named: Group, message: Message): void {
  const owner = ownerOf(topic, named.id, message)!
  for (const rival of rivalsOf(topic, owner, message)) releaseLetter(topic, rival, message)

  // The successors record the cancellation of a job that they have left behind.
  if (!currentGroups(topic).includes(owner))
    for (const other of familyOf(topic, named.id))
      if (!matches(other, message)) other.jobs.set(message.name, 'left')
  if (!['open', 'replayed'].includes(expectationOf(owner, message))) return
  owner.jobs.set(message.name, 'cancelling')

  releaseLetter(topic, owner, message)
}

/** Usually returns a job in one of these states, and sometimes any message. */
export function jobIn(
  swarm: Swarm,
  { topic, group, statuses }: Target,
  states: readonly string[],
): Message | undefined {
  const jobs = [...statuses.get(ownerOf(topic, group.id)!)!]
  return swarm.oneOf(swarm.chance(0.2) ? jobs : jobs.filter(([, { state }]) => states.includes(state)))?.[0]
}

async function sendAllPages(
  swarm: Swarm,
  operation: 'cancelJobs' | 'retryJobs' | 'discardJobs',
  { topic, name }: Group,
  fields: Fields,
): Promise<void> {
  const request = { topic, group: name, ...fields }
  let { next } = await swarm.send(operation, request, { topic })
  while (next !== undefined) next = (await swarm.request(operation, { ...request, after: next })).next
}
