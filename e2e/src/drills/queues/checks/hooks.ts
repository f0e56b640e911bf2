import { type Attempt, type Effect, firstAt, type HookCall, type Track } from '../history.js'
import type { QueueRun } from '../run.js'
import { jobFinding } from './job-finding.js'
import { isPastRetention } from './retention.js'
import { EARLY_EXPIRY_MS } from './transitions.js'

/** An attempt has one call of the hook for its outcome, which the cluster already reports. */
export function checkHooks(run: QueueRun, track: Track): void {
  if (!run.enabled.has('hooks')) return
  const calls = track.attempts.flatMap(({ hooks }) => hooks)
  if (calls.filter(({ name }) => name === 'onCompleted').length > 1)
    throw jobFinding('hook-repeated', track, 'onCompleted ran twice')
  const mayMiss = run.crashedAt < Infinity || firstAt(run.calls, 'cancel', track) < Infinity
  for (const attempt of track.attempts) {
    const [call, second] = attempt.hooks
    if (second !== undefined) throw jobFinding('hook-repeated', track, 'one attempt had two hooks')
    if (call === undefined && !mayMiss) throw jobFinding('hook-missing', track, 'an attempt had no hook')
    if (call !== undefined && !isConfirmed(run, track, attempt, call))
      throw jobFinding(
        'hook-early',
        track,
        `${call.name} of attempt ${call.deliveryCount}${call.isLastAttempt ? ', the last,' : ''} found it ${call.status?.state}`,
      )
  }
}

function isConfirmed(run: QueueRun, track: Track, { succeeds }: Attempt, call: HookCall): boolean {
  const { name, deliveryCount, isLastAttempt, status, endedAt } = call
  const isCommanded = (effect: Effect): boolean => firstAt(run.calls, effect, track) <= endedAt
  if (name !== (succeeds ? 'onCompleted' : 'onFailed')) return false
  if (status === undefined) return run.crashedAt < Infinity
  const { state, attempts } = status
  if (succeeds)
    return state === 'completed' || (state === 'unknown' && isPastRetention(run, track, 'completed'))
  // A retry begins the attempts again, and the worker may not have noticed a cancellation.
  if (isCommanded('retry') || (state === 'cancelled' && isCommanded('cancel'))) return true
  if (!isLastAttempt)
    return !(state === 'active' && attempts === deliveryCount && !mayHaveExpired(track, call))
  if (state === 'unknown') return isCommanded('discard') || isPastRetention(run, track, 'failed')
  return state === 'failed'
}

/** An expired job is `active` while its dead letter is stored. */
function mayHaveExpired({ job }: Track, { endedAt }: HookCall): boolean {
  return (job.deadline ?? Infinity) - EARLY_EXPIRY_MS <= endedAt
}
