import type { JobView } from '@sluice/contracts'
import { pick } from '../../pick.js'
import { jobFinding } from '../checks/accounting.js'
import { NOTHING } from '../checks/isolation.js'
import { Finding } from '../journal.js'
import { jobIdOf } from '../ledger.js'
import type { Commands } from './command.js'
import { jobIn } from './jobs.js'

const states = ['completed']

interface Trim {
  readonly keep: number
  readonly limit?: number
  readonly cutoff_at?: number
  readonly finished_by?: number
}

/** Their scope is empty, because a completed job may become `unknown` at any time, and no other job may change. */
export const COMPLETED_JOB_COMMANDS: Commands = {
  discardCompletedJob(swarm, target) {
    const { topic, group } = target
    const message = jobIn(swarm, target, states)
    if (message === undefined) return undefined
    const fields = { topic: topic.name, group: group.name, job_id: jobIdOf(message.position!), states }
    return {
      scope: NOTHING,
      async run() {
        const { discarded, job } = await swarm.send('discardJob', fields, {
          topic: topic.name,
          message: message.name,
        })
        if (job.state === 'completed' || (discarded && job.state !== 'unknown'))
          throw jobFinding('job-state', group, message, `it is ${job.state} after its discard`)
      },
    }
  },

  trimCompletedJobs(swarm, { topic, group }) {
    const address = { topic: topic.name, group: group.name }
    const ageMs = pick(swarm.random, [2000, 10_000])
    const cutoffAt = Date.now() - ageMs
    const trim = {
      keep: swarm.random.below(3),
      ...(swarm.chance(0.5) && { order: 'earliest-finished', limit: 1 + swarm.random.below(2) }),
      ...(swarm.chance(0.5) &&
        (swarm.chance(0.5) ? { older_than_ms: ageMs, cutoff_at: cutoffAt } : { finished_by: cutoffAt })),
    }
    const request = { ...address, ...trim, states, return_jobs: true }
    const list = async (): Promise<readonly JobView[] | undefined> => {
      const { jobs, next } = await swarm.request('listJobs', {
        ...address,
        state: 'completed',
        order: 'finished',
        limit: 1000,
      })
      return next === undefined ? jobs : undefined
    }
    return {
      scope: NOTHING,
      async run() {
        const before = await list()
        const responses = [await swarm.send('discardJobs', request, { topic: topic.name })]
        for (let after; (after = responses.at(-1)!.next) !== undefined;)
          responses.push(await swarm.request('discardJobs', { ...request, after }))
        const ids = responses.flatMap(({ jobs }) => jobs!.map(({ job_id }) => job_id))
        const left = await list()
        const problem = before && left && problemOf(trim, { before, left, ids })
        if (problem !== undefined)
          throw new Finding('wrong-discard', { topic: topic.name }, `${JSON.stringify(request)} ${problem}`)
      },
    }
  },
}

/** Compares the discarded ids with the completed jobs before and after, the latest first. Others may have expired meanwhile. */
function problemOf(
  { keep, limit = Infinity, finished_by: finishedBy, cutoff_at: cutoffAt = finishedBy ?? Infinity }: Trim,
  { before, left, ids }: Record<'before' | 'left', readonly JobView[]> & { readonly ids: readonly string[] },
): string | undefined {
  const isDiscarded = ({ job_id }: JobView): boolean => ids.includes(job_id)
  // A job with an ordinary ack has finished after its publish time.
  const isOld = (job: JobView): boolean => (job.finished_at ?? job.published_at!) <= cutoffAt
  const discarded = before.filter(isDiscarded)
  if (ids.length > limit || discarded.length < ids.length) return `has reported ${ids.join()}`
  if (left.some(isDiscarded)) return 'has left a job that it reports'
  const counted = (jobs: readonly JobView[]): readonly JobView[] =>
    finishedBy === undefined ? jobs : jobs.filter(isOld)
  const untimed = before.filter((job) => job.finished_at === undefined)
  if ([before, untimed].some((jobs) => counted(jobs).slice(0, keep).some(isDiscarded)))
    return 'has discarded one of the newest jobs'
  // A producer's timestamp that lies in the future says nothing about the end of its job.
  const isUndated = (job: JobView): boolean => job.finished_at === undefined && job.published_at! > Date.now()
  if (!discarded.every((job) => isOld(job) || isUndated(job))) return 'has discarded a young job'
  // Publish times need not ascend, so only the jobs with a finish time have a strict order.
  const missed = counted(left)
    .slice(keep)
    .findLast((job) => job.finished_at !== undefined && isOld(job))
  if (missed === undefined) return undefined
  const isOvertaken = discarded.some(({ finished_at: at = 0 }) => at > missed.finished_at!)
  return ids.length < limit || isOvertaken ? `has missed ${missed.job_id}` : undefined
}
