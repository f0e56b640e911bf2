import type { JobState } from '@sluice/client'
import { Finding } from '../../swarm/journal.js'
import { type Call, type Effect, firstAt, isUnfinished, reaches, type Track } from '../history.js'
import type { Observation } from '../observation.js'
import type { QueueRun } from '../run.js'
import { DELIVERY_MS } from './attempts.js'
import { jobFinding } from './job-finding.js'

/** The states in which a job stays after a command has ended it. */
const ENDS: Partial<Record<Effect, readonly JobState[]>> = {
  discard: ['unknown'],
  cancel: ['cancelled', 'unknown'],
}

/** A command has done what its response says. */
export function checkConfirmations(run: QueueRun, { service, states }: Observation): void {
  for (const call of run.calls) {
    if (call.service !== service || call.outcome !== 'confirmed') continue
    const named = [...states].filter(([track]) => reaches(call, track))
    checkCount(call, named)
    if (call.isComplete !== true) continue
    for (const [track, state] of named)
      if (track.job.receipt!.at < call.startedAt && isLeftOut(run, call, track, state))
        throw jobFinding('job-left-out', track, `it is ${state} after "${call.text}"`)
  }
}

/** A job is discarded once. Only a crash lets a bulk operation count a job that an overlapping call counts too. */
export function checkDiscardTotal({ calls, crashedAt }: QueueRun, { service, states }: Observation): void {
  const discards = calls.filter((call) => call.service === service && call.effect === 'discard')
  // The largest sum of the calls that have ended by each time. The history is in the order of the ends.
  const sums: { readonly at: number; readonly sum: number }[] = []
  const sumBefore = (time: number): number => Math.max(0, ...sums.map(({ at, sum }) => (at < time ? sum : 0)))
  for (const { startedAt, endedAt, count = 0 } of discards)
    sums.push({ at: endedAt, sum: sumBefore(startedAt) + count })
  const exact = discards.filter(({ job }) => job !== undefined || crashedAt === Infinity)
  const exactSum = exact.reduce((sum, { count = 0 }) => sum + count, 0)
  const confirmed = Math.max(sumBefore(Infinity), exactSum)
  const gone = [...states].filter(([track, state]) => track.state !== 'unknown' && state === 'unknown').length
  if (gone < confirmed)
    throw new Finding(
      'false-discard',
      {},
      `${service.group} has discarded ${confirmed} jobs, but only ${gone} are gone`,
    )
}

function checkCount(call: Call, named: readonly (readonly [Track, JobState])[]): void {
  const { effect, count = 0, endedAt, service, text, job } = call
  const ends = ENDS[effect]
  const changed = named.filter(
    ([{ attempts, state: before }, state]) =>
      ends === undefined ||
      (before !== 'unknown' &&
        ends.includes(state) &&
        attempts.every(({ at }) => at <= endedAt + DELIVERY_MS)),
  )
  if (changed.length >= count) return
  throw new Finding(
    `false-${effect}`,
    { message: job?.name },
    `${service.group}: "${text}" confirmed ${count} jobs, but that holds for only ${changed.length} of the ${named.length} that it names`,
  )
}

function isLeftOut(run: QueueRun, { effect }: Call, track: Track, state: JobState): boolean {
  const mayBeRetried = firstAt(run.calls, 'retry', track) < Infinity
  const stayedFailed = track.state === 'failed' && state === 'failed' && track.attempts.length === 0
  if (effect === 'cancel') return isUnfinished(state) && state !== 'cancelling' && !mayBeRetried
  if (effect === 'discard') return stayedFailed && !mayBeRetried
  if (effect === 'retry') return stayedFailed && run.crashedAt === Infinity
  return state === 'delayed'
}
