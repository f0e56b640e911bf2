import { pick } from '../../pick.js'
import { Finding } from '../../swarm/journal.js'
import { firstAt, isUnfinished } from '../history.js'
import { type Observation, observe, valueOf } from '../observation.js'
import type { QueueRun } from '../run.js'
import { checkAttempts } from './attempts.js'
import { checkConfirmations, checkDiscardTotal } from './confirmations.js'
import { checkHooks } from './hooks.js'
import { checkLists } from './lists.js'
import { checkPause } from './pauses.js'
import { isPastRetention } from './retention.js'
import { checkTransition, firstBeforeGroup } from './transitions.js'

const LOOKUPS = 8

/** Compares every job with the history since the latest observation, and then starts a new history. */
export async function audit(run: QueueRun): Promise<void> {
  const [stray] = run.strayNames
  if (stray !== undefined)
    throw new Finding(
      'message-invented',
      { message: stray },
      `a worker received ${stray}, which does not exist`,
    )
  for (const service of run.services) {
    const observation = await observe(run, service)
    checkService(run, observation)
    for (const [track, state] of observation.states) {
      if (isUnfinished(state)) track.unfinishedAt = observation.startedAt
      track.isDeleted = !observation.lists[1].has(track.job.name) && isPastRetention(run, track, state)
      track.state = state
      track.attempts = []
    }
    service.wasPaused = observation.isPaused
  }
  await checkLookups(run)
  const [violation] = run.cluster.inconsistencies()
  if (violation !== undefined) throw new Finding(violation.check, {}, violation.detail)
  for (const service of run.services) service.recentOptions = [service.options]
  run.calls = []
  run.crashedAt = Infinity
  run.newTopics.clear()
}

function checkService(run: QueueRun, observation: Observation): void {
  checkConfirmations(run, observation)
  checkDiscardTotal(run, observation)
  for (const [track, state] of observation.states) {
    track.retriedAt = Math.min(track.retriedAt, firstAt(run.calls, 'retry', track))
    track.promotedAt = Math.min(
      track.promotedAt,
      firstAt(run.calls, 'promote', track),
      firstBeforeGroup(run, 'promote', track),
    )
    track.unfinishedAt = track.attempts.at(-1)?.at ?? track.unfinishedAt
    checkTransition(run, track, state)
    checkAttempts(run, track)
    checkHooks(run, track)
  }
  checkPause(run.calls, observation)
  checkLists(run, observation)
}

/** An id finds its own job or none, also after that job was erased. */
async function checkLookups(run: QueueRun): Promise<void> {
  for (const jobs of [[...run.jobs.values()], run.erasedJobs])
    for (let count = Math.min(jobs.length, LOOKUPS); count > 0; count--) {
      const job = pick(run.random, jobs)
      const value = await valueOf(run, pick(run.random, run.services), job)
      if (value !== undefined && (value !== job.name || !run.jobs.has(value)))
        throw new Finding(
          'id-wrong',
          { message: job.name },
          `the id ${job.receipt!.id} of ${job.name} finds ${value}`,
        )
    }
}
