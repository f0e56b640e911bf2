import type { FinishedJob } from './lease-operation.js'
import type { Cancellation, DeliveryHistory, LeaseRange } from './lease.js'
import type { JobOutcome } from './outcome-line.js'

/**
 * Returns whether an ack of this lease ends its job as failed. Such an ack comes from the read manager that moved the
 * dead letter, and not from a worker.
 */
export function isFailure({ isDead, state }: LeaseRange): boolean {
  return isDead === true || state === 'parked'
}

/** Whether the job fails or is cancelled, whatever the holder of its lease reports. */
export function isDecided(lease: LeaseRange): boolean {
  return isFailure(lease) || lease.cancellation?.followsSeek === true
}

export function acknowledged(lease: LeaseRange, job: FinishedJob, at: number): JobOutcome {
  const { offset, timestamp, isError, text } = job
  if (isFailure(lease)) return { ...cancelled(lease, offset, { at, timestamp }), state: 'failed' }
  const state = isError ? 'no-result' : 'completed'
  const { deliveries: attempts, progress = '' } = lease
  // The worker's name is not stored, because it would take a third of a small result's line.
  return { offset, at, timestamp, state, attempts, text, worker: '', progress, startedAt: startOf(lease) }
}

export function cancelled(
  history: DeliveryHistory,
  offset: number,
  { at, timestamp }: Cancellation,
): JobOutcome {
  const { deliveries: attempts, error: text = '', worker = '', progress = '' } = history
  return {
    offset,
    at,
    timestamp,
    state: 'cancelled',
    attempts,
    text,
    worker,
    progress,
    startedAt: startOf(history),
    ...(history.lastError !== undefined && { lastError: history.lastError }),
  }
}

function startOf({ deliveredAt }: DeliveryHistory): number {
  return deliveredAt.at(-1) ?? 0
}
