import type { ConsumerLeases } from './consumer-leases.js'
import { historyOf, isExpired, isFailed, type Lease } from './lease.js'
import type { JobOutcome } from './outcome-line.js'

export interface JobStatus {
  readonly state:
    | 'waiting'
    | 'active'
    | 'retrying'
    | 'cancelling'
    | 'completed'
    | 'failed'
    | 'cancelled'
    | 'unknown'
  readonly attempts: number
  readonly stalls?: number | undefined
  readonly timestamp?: number
  readonly progress?: string | undefined
  readonly result?: string | undefined
  readonly resultError?: string
  readonly error?: string | undefined
  /** The error of the last attempt, if the job has missed its deadline since. */
  readonly lastError?: string | undefined
  readonly retryAt?: number
  readonly worker?: string | undefined
  /** When the latest attempt was delivered. */
  readonly startedAt?: number | undefined
  readonly finishedAt?: number
  /** The job has failed, but its dead letter may not be stored yet. */
  readonly isUnmoved?: boolean | undefined
  /** The job is `unknown` because it was discarded. */
  readonly isDiscarded?: boolean | undefined
}

export interface JobMessage {
  readonly timestamp: number
  readonly keyHash: number | undefined
  readonly expiresAt?: number | undefined
  readonly priority?: number | undefined
  readonly deliveriesMax?: number | undefined
}

const UNKNOWN: JobStatus = { state: 'unknown', attempts: 0 }
const DISCARDED: JobStatus = { ...UNKNOWN, isDiscarded: true }

/**
 * Derives a job's status from its outcome, or else from its lease, or else from its position relative to the cursor.
 * @param message `undefined` if the partition has no message at the job's offset
 * @param outcome the job's outcome, read at the same point of the Raft log as `leases`, if it has one
 */
export function jobStatusOf(
  leases: ConsumerLeases,
  job: { readonly offset: number; readonly timestamp?: number | undefined },
  message: JobMessage | undefined,
  outcome: JobOutcome | undefined,
): JobStatus {
  const { offset } = job
  const timestamp = (outcome ?? message)?.timestamp
  if (timestamp === undefined) return unknownAt(leases, offset)
  if (timestamp !== Math.max(job.timestamp ?? timestamp, 0)) return UNKNOWN
  if (outcome !== undefined) return statusOfOutcome(outcome)
  if (offset < leases.logStart) return unknownAt(leases, offset)
  const lease = leases.find(offset, message!.keyHash)
  if (lease !== undefined) return { ...statusOfLease(lease, leases.now), timestamp }
  if (leases.isCancelled(offset)) return { state: 'cancelled', attempts: 0, timestamp }
  if (offset >= leases.cursor) return { state: 'waiting', attempts: 0, timestamp }
  return leases.isKnown(offset) ? { state: 'completed', attempts: 0, timestamp } : unknownAt(leases, offset)
}

function unknownAt(leases: ConsumerLeases, offset: number): JobStatus {
  return leases.hasMark(offset, 'discarded') ? DISCARDED : UNKNOWN
}

export function stateOfLease(lease: Lease, now: number): JobStatus['state'] {
  if (lease.state === 'blocked') return 'waiting'
  if (isFailed(lease)) return 'failed'
  if (lease.cancellation !== undefined) return 'cancelling'
  if (lease.hasExpired === true && lease.state !== 'leased') return 'waiting'
  // A dead job stays `active` until its dead letter is stored or late, so that a client that sees the failure normally finds
  // the dead letter too.
  if (lease.isDead === true || (lease.state === 'leased' && !isExpired(lease.until, now))) return 'active'
  return lease.state === 'ready' && lease.deliveries === 0 ? 'waiting' : 'retrying'
}

function statusOfLease(lease: Lease, now: number): JobStatus {
  const state = stateOfLease(lease, now)
  if (
    lease.state === 'blocked' ||
    (state === 'waiting' && lease.deliveries === 0 && lease.stalls === undefined)
  )
    return { state, attempts: 0 }
  const {
    deliveries: attempts,
    deliveredAt,
    progress,
    error,
    worker,
    stalls,
  } = state === 'retrying' ? historyOf(lease) : lease
  const status = {
    state,
    attempts,
    ...(stalls !== undefined && { stalls }),
    progress: given(progress),
    error: given(error),
    ...(lease.lastError !== undefined && { lastError: lease.lastError }),
    worker: given(worker),
    startedAt: attempts === 0 ? undefined : deliveredAt.at(-1),
  }
  if (lease.hasFailed === true) return { ...status, isUnmoved: true }
  return state === 'retrying' && !isExpired(lease.until, now) ? { ...status, retryAt: lease.until } : status
}

export function statusOfOutcome(outcome: JobOutcome): JobStatus {
  const { state, attempts, timestamp, text, worker, progress, startedAt, at } = outcome
  const common = {
    attempts,
    timestamp,
    progress: given(progress),
    worker: given(worker),
    startedAt: startedAt === 0 || attempts === 0 ? undefined : startedAt,
    finishedAt: at,
    ...(outcome.lastError !== undefined && { lastError: outcome.lastError }),
  }
  if (state === 'no-result') return { ...common, state: 'completed', resultError: text }
  return state === 'completed'
    ? { ...common, state, result: given(text) }
    : { ...common, state, error: given(text) }
}

function given(text: string | undefined): string | undefined {
  return text === '' ? undefined : text
}
