import { pick } from '../../pick.js'
import { jobFinding } from '../checks/accounting.js'
import type { Fields } from '../features/option-sets.js'
import { expectationOf, familyOf, jobIdOf, KEYS, matches, type Message, ownerOf } from '../ledger.js'
import type { Swarm } from '../swarm.js'
import type { Action, Commands, Target } from './command.js'
import { recordRemoval } from './dead-letters.js'
import { jobIn, recordCancellation, recordRetry, selectedIn, selectionIn } from './jobs.js'

const COUNTS = { cancelJobs: 'cancelled', retryJobs: 'retried', discardJobs: 'discarded' } as const

interface Search {
  readonly fields: Fields
  /** Includes every message that matches. */
  readonly messages: readonly Message[]
}

/** The commands whose effect the model cannot predict. It checks their scope and their limit, and then reads the statuses. */
export const SEARCHED_JOB_COMMANDS: Commands = {
  discardJob(swarm, target) {
    const { topic, group } = target
    const message = jobIn(swarm, target, ['failed'])
    if (message === undefined) return undefined
    return {
      scope: { groups: familyOf(topic, group.id), messages: [message] },
      async run() {
        const fields = { topic: topic.name, group: group.name, job_id: jobIdOf(message.position!) }
        const subject = { topic: topic.name, message: message.name }
        if ((await swarm.send('discardJob', fields, subject)).discarded) recordDiscard(target, message)
      },
    }
  },

  discardSelectedJobs: (swarm, target) =>
    changeMany(swarm, target, 'discardJobs', swarm.chance(0.5) ? { states: ['failed'] } : {}),

  cancelSearchedJobs: (swarm, target) => changeMany(swarm, target, 'cancelJobs', { delayed: false }),

  retrySearchedJobs: (swarm, target) => changeMany(swarm, target, 'retryJobs', {}),

  promoteSearchedJobs: promoteMany,

  changeOldJobs(swarm, target) {
    const operation = pick(swarm.random, ['cancelJobs', 'retryJobs', 'discardJobs'] as const)
    const ageMs = pick(swarm.random, [0, 2000, 30_000])
    const cutoffAt = Date.now() - ageMs
    const { scope, run } = changeMany(swarm, target, operation, { older_than_ms: ageMs, cutoff_at: cutoffAt })
    const isYounger = (message: Message): boolean => {
      const job = target.statuses.get(ownerOf(target.topic, target.group.id, message)!)?.get(message)
      return (job?.finished_at ?? job?.published_at ?? 0) > cutoffAt
    }
    return { scope: { ...scope, messages: scope.messages!.filter((one) => !isYounger(one)) }, run }
  },
}

function searchIn(swarm: Swarm, target: Target): Search {
  const { topic } = target
  const { id, fields } = swarm.oneOf(topic.messages) ?? {}
  const kind = pick(swarm.random, ['selection', 'selection', 'key', 'dedup_key', 'text', 'search'])
  const dedupKey = fields?.['dedup_key']
  if (kind === 'dedup_key' && dedupKey !== undefined) {
    const ids = topic.messages.filter((one) => one.fields['dedup_key'] === dedupKey).map((one) => one.id)
    return { fields: { dedup_key: dedupKey }, messages: topic.messages.filter((one) => ids.includes(one.id)) }
  }
  if (id !== undefined && (kind === 'text' || kind === 'search'))
    return { fields: { [kind]: id }, messages: topic.messages.filter((one) => one.id.includes(id)) }
  const selection = kind === 'key' ? { key: pick(swarm.random, KEYS) } : selectionIn(swarm, target)
  return { fields: selection, messages: selectedIn(topic, selection) }
}

function changeMany(swarm: Swarm, target: Target, operation: keyof typeof COUNTS, options: Fields): Action {
  const { topic, group } = target
  const { fields, messages } = searchIn(swarm, target)
  const limit = swarm.chance(0.5) ? pick(swarm.random, [1, 2]) : undefined
  const address = { topic: topic.name, group: group.name }
  return {
    scope: { groups: familyOf(topic, group.id), messages },
    async run() {
      if (operation === 'retryJobs') for (const message of messages) message.wasRetried = true
      const request = { ...address, ...fields, ...options, ...(limit !== undefined && { limit }) }
      const responses: Fields[] = [await swarm.send(operation, request, { topic: topic.name })]
      for (let after; (after = responses.at(-1)!['next']) !== undefined;)
        responses.push(await swarm.request(operation, { ...request, after }))
      const count = responses.reduce((sum, response) => sum + (response[COUNTS[operation]] as number), 0)
      if (count > (limit ?? Infinity))
        throw jobFinding('job-state', group, messages[0]!, `${operation} has changed ${count} jobs`)
      for (const message of messages) {
        const owner = ownerOf(topic, group.id, message)!
        if (message.position === undefined) {
          if (count > 0 && message.dueAt <= Date.now() && expectationOf(owner, message) === 'open')
            owner.jobs.set(message.name, 'uncertain')
          continue
        }
        const { state } = (await swarm.request('getJob', { ...address, job_id: jobIdOf(message.position) }))
          .job
        if (operation === 'cancelJobs') {
          if (state === 'cancelled' || state === 'cancelling') recordCancellation(topic, group, message)
        } else if (state !== 'failed' && count > 0) {
          if (operation === 'retryJobs') recordRetry(topic, owner, message)
          else if (state === 'unknown') recordDiscard(target, message)
        }
      }
    },
  }
}

function promoteMany(swarm: Swarm, target: Target): Action {
  const { topic, group } = target
  const { fields, messages } = searchIn(swarm, target)
  const address = { topic: topic.name, group: group.name }
  const request = {
    ...address,
    ...fields,
    for_all_groups: true,
    ...(swarm.chance(0.3) && { limit: pick(swarm.random, [1, 2]) }),
    ...(swarm.chance(0.3) && { states: [pick(swarm.random, ['delayed', 'retrying'])] }),
    ...(swarm.chance(0.2) && { dry_run: true }),
  }
  // A job list has no headers, so it cannot identify a tombstone.
  const delayedIds = async (): Promise<readonly unknown[]> => {
    const listed = await swarm.request('listScheduled', { topic: topic.name, limit: 1000 })
    return listed.messages
      .filter(({ deliver_at: dueAt }) => dueAt > Date.now())
      .map(({ headers }) => headers?.['id'])
  }
  return {
    scope: { groups: familyOf(topic, group.id), messages },
    async run() {
      const [before, startedAt] = [await delayedIds(), Date.now()]
      let { next } = await swarm.send('promoteJobs', request, { topic: topic.name })
      while (next !== undefined) next = (await swarm.request('promoteJobs', { ...request, after: next })).next
      const left = await delayedIds()
      for (const message of messages)
        if (
          matches(ownerOf(topic, group.id, message)!, message) &&
          before.includes(message.id) &&
          !left.includes(message.id)
        )
          message.dueAt = Math.min(message.dueAt, startedAt)
    },
  }
}

function recordDiscard({ topic, group }: Target, message: Message): void {
  const owner = ownerOf(topic, group.id, message)!
  const expected = expectationOf(owner, message)
  // Such a job can have failed since the test last looked.
  if (expected === 'open' || expected === 'replayed') owner.jobs.set(message.name, 'uncertain')
  recordRemoval(topic, { consumerId: group.id, message }, 'discarded')
}
