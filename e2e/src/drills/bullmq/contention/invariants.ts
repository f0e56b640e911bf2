import type { AttemptReport, NewJob, QueueEvent, State } from '../application/protocol.js'

/** What the processes of one deployment observed, from the first call until the queue was idle. */
export interface History {
  readonly adds: readonly { readonly job: NewJob; readonly id: string }[]
  /** The id of each `remove()` call that returned 1. */
  readonly removals: readonly string[]
  readonly attempts: readonly AttemptReport[]
  readonly events: readonly QueueEvent[]
  readonly counts: Readonly<Record<State, number>>
  /** The ids in the lists of finished jobs. */
  readonly finished: Readonly<Record<'completed' | 'failed', readonly string[]>>
  /** Whether workers were killed. Their locks are then short, so any attempt can stall and be repeated. */
  readonly hasKills: boolean
}

/** The part of a history that concerns one id. */
interface Trail {
  readonly jobs: NewJob[]
  readonly attempts: AttemptReport[]
  readonly events: string[]
  readonly lists: string[]
  removalCount: number
}

const EXAMPLES_MAX = 3

/** Each invariant of one id, under the words for its violation. Finished jobs are kept, and every job has one attempt. */
const INVARIANTS: Readonly<Record<string, (trail: Trail, hasKills: boolean) => boolean>> = {
  'never ran': ({ jobs, attempts }) => jobs.length === 0 || attempts.length > 0,
  'ran a job that add() did not return them for': ({ jobs, attempts }) =>
    attempts.every(({ name }) => jobs.some((job) => job.name === name)),
  'ran a second job without being removed': (trail) => namesOf(trail).size <= 1 + trail.removalCount,
  'ran the same job twice without a stall': (trail, hasKills) =>
    hasKills || stageOf(trail, 'started').length === namesOf(trail).size,
  'ran a job again after its worker had reported the outcome': (trail) =>
    stageOf(trail, 'confirmed').every(({ name, at }) =>
      stageOf(trail, 'started').every((start) => start.name !== name || start.at <= at),
    ),
  'counted an attempt that had not failed': (trail) =>
    stageOf(trail, 'started').every(({ name, at, attemptsMade }) => {
      const ended = stageOf(trail, 'ended').filter((end) => end.name === name && end.at <= at)
      const hasFailures = trail.jobs.some((job) => outcomeOf(job) === 'failed')
      return attemptsMade <= (hasFailures ? ended.length : 0)
    }),
  'are not listed exactly once, under their outcome': ({ jobs, lists }) =>
    lists.join() === (jobs[0] === undefined ? '' : outcomeOf(jobs[0])),
  'do not have one "added" event for each job': (trail) => {
    const extraCount = eventCount(trail, 'added') - namesOf(trail).size
    return extraCount >= 0 && extraCount <= trail.removalCount
  },
  'do not have one event for each outcome': (trail, hasKills) => {
    const count = eventCount(trail, 'completed') + eventCount(trail, 'failed')
    const jobCount = namesOf(trail).size
    return (
      count <= jobCount &&
      (hasKills || count >= Math.max(jobCount - trail.removalCount, Math.min(jobCount, 1)))
    )
  },
}

/** Returns a line for each invariant that the history violates. Redis must pass them too. */
export function violationsOf(history: History): string[] {
  const trails = [...trailsOf(history)]
  const violations = Object.entries(INVARIANTS).flatMap(([violation, holds]) => {
    const ids = trails.flatMap(([id, trail]) => (holds(trail, history.hasKills) ? [] : id))
    const examples = ids.slice(0, EXAMPLES_MAX).join(', ')
    return ids.length === 0 ? [] : `${ids.length} of ${trails.length} ids ${violation}, such as ${examples}`
  })
  return [...violations, ...wrongCounts(history), ...(history.hasKills ? [] : overlaps(history))]
}

function wrongCounts({ adds, counts }: History): string[] {
  const outcomes = [...new Map(adds.map(({ job, id }) => [id, outcomeOf(job)])).values()]
  return Object.entries(counts).flatMap(([state, count]) => {
    const expected = outcomes.filter((outcome) => outcome === state).length
    return count === expected ? [] : `${count} jobs are counted as ${state}, instead of ${expected}`
  })
}

/** Finds the jobs that started while another job with their deduplication id was running. */
function overlaps({ adds, attempts }: History): string[] {
  const keys = new Map(adds.map(({ job }) => [job.name, job.opts.deduplication?.id]))
  const running = new Map<string, string>()
  return attempts
    .toSorted((a, b) => a.at - b.at)
    .flatMap(({ stage, name }) => {
      const key = keys.get(name)
      if (key === undefined || stage === 'confirmed') return []
      const other = running.get(key)
      if (stage === 'started') running.set(key, name)
      else running.delete(key)
      return stage === 'started' && other !== undefined
        ? `${other} and ${name} ran together despite ${key}`
        : []
    })
    .slice(0, EXAMPLES_MAX)
}

function trailsOf({ adds, removals, attempts, events, finished }: History): Map<string, Trail> {
  const trails = new Map<string, Trail>()
  const trailOf = (id: string): Trail => {
    if (!trails.has(id)) trails.set(id, { jobs: [], attempts: [], events: [], lists: [], removalCount: 0 })
    return trails.get(id)!
  }
  for (const { job, id } of adds) trailOf(id).jobs.push(job)
  for (const id of removals) trailOf(id).removalCount++
  for (const attempt of attempts) trailOf(attempt.id).attempts.push(attempt)
  for (const { event, jobId } of events) if (jobId !== undefined) trailOf(jobId).events.push(event)
  for (const [state, ids] of Object.entries(finished)) for (const id of ids) trailOf(id).lists.push(state)
  return trails
}

/** Returns the state in which a job ends. All jobs with one id have the same script. */
function outcomeOf({ data }: NewJob): State {
  return data.outcomes[0] === 'complete' ? 'completed' : 'failed'
}

function namesOf({ attempts }: Trail): Set<string> {
  return new Set(attempts.map(({ name }) => name))
}

function stageOf({ attempts }: Trail, stage: AttemptReport['stage']): AttemptReport[] {
  return attempts.filter((attempt) => attempt.stage === stage)
}

function eventCount({ events }: Trail, name: string): number {
  return events.filter((event) => event === name).length
}
