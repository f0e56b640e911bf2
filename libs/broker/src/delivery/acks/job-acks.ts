import type { LeasedRange, Settlement } from '@sluice/contracts'
import { JOB_RESULT_BYTES_MAX, type LeaseTerms } from '@sluice/domain'
import { type ConsumerLeases, type ConsumerOutcome, type FinishedJob, isFailure } from '@sluice/partition'
import type { PartitionReader } from '../reading/partition-reader.js'
import type { PartitionLeader } from '../../replica/partition-replica.js'
import { JobMessages } from '../reading/job-messages.js'
import { withoutRanges } from './leased-ranges.js'
import { awaitOutcomeRoom } from './outcome-room.js'
import { type SettleOperation, settleUnlessRejected } from './rejected-jobs.js'

export interface AckRules {
  readonly terms?: Partial<LeaseTerms> | undefined
  /**
   * True for a compacted topic. Elsewhere, an ack before `knownFrom` stores an outcome, because a job there is
   * `unknown` without one. A compacted topic omits that outcome: every gap raises `knownFrom`, so most of its acks
   * would store one.
   */
  readonly isCompacted?: boolean | undefined
  /**
   * Returns true if a job's ack must store an outcome, because the job may still have the dead letter of an earlier
   * failure.
   */
  readonly needsOutcome?: ((offset: number) => boolean) | undefined
}

interface Ack extends Omit<Extract<Settlement, { kind: 'acknowledge' }>, 'kind'> {
  readonly consumerId: number
  readonly messages: readonly LeasedRange[]
  /** Set by a discard, which also finishes jobs that await their move to the dead-letter topic. */
  readonly discards?: true
}

type Result = Pick<FinishedJob, 'isError' | 'text'> & { readonly isDead?: true }

/**
 * The time that a consumer's leases must have left for the commit of an ack to be deferred. A shorter lease could
 * expire during a failover that loses the ack.
 */
const DEFERRED_LEASE_MS_MIN = 5000

const NO_RESULT: Result = { isError: false, text: '' }
const FAILURE: Result = { ...NO_RESULT, isDead: true }
const TOO_LARGE: Result = {
  isError: true,
  text: `The result exceeds the limit of ${JOB_RESULT_BYTES_MAX} bytes.`,
}

/**
 * Acknowledges messages, and stores the outcomes that could not be inferred later. Unless one of their messages must be
 * read from storage, or the database lags, the ack is proposed before this function returns.
 */
export function acknowledge(
  leader: PartitionLeader,
  reader: PartitionReader,
  ack: Ack,
  rules: AckRules = {},
): Promise<ConsumerOutcome> {
  const { consumerId, messages, logEpoch, results } = ack
  const plain = { kind: 'acknowledge', consumerId, messages } as const
  const operation = logEpoch === undefined ? plain : { ...plain, logEpoch }
  const leases = leader.proposedLeases(consumerId)
  const stored = resultsToStore(leases, ack, rules)
  // An ack that stores no outcome finishes no dead job, so it needs no `settleUnlessRejected`.
  if (stored === undefined || (stored.size === 0 && ack.discardsCompleted !== true))
    return leader.updateConsumer(
      operation,
      ack.mayWait === true && mayDefer(leader, consumerId, leases, rules),
    )
  const finish = async (): Promise<ConsumerOutcome> => {
    const room = awaitOutcomeRoom(leader, consumerId, 'acknowledge')
    if (room !== undefined) await room
    const jobMessages = new JobMessages(leader.replica, reader)
    const jobs: FinishedJob[] = []
    for (const [offset, { isError, text }] of stored) {
      const loading = jobMessages.seek(offset)
      try {
        if (loading !== undefined) await loading
      } catch (error) {
        // An ack with a result or a dead job fails, so that it is retried. A dead job that ended without an outcome
        // would make every earlier job `unknown` too.
        if ((results?.length ?? 0) > 0 || [...stored.values()].some(({ isDead }) => isDead)) throw error
        // Other acks must continue while the database is down. The remaining jobs become `unknown`.
        break
      }
      const timestamp = jobMessages.timestampAt(offset)
      if (timestamp !== undefined) jobs.push({ offset, timestamp, isError, text })
    }
    leader.openOutcomeLog(consumerId)
    const finished = { at: leader.replica.appendTime, jobs }
    if (ack.discardsCompleted === true) {
      const outcome = await propose(leader, ack, { ...operation, finished, discardsCompleted: true })
      return withoutOwnAcks(leader, consumerId, outcome)
    }
    return propose(leader, ack, { ...operation, finished })
  }
  return finish()
}

function propose(
  leader: PartitionLeader,
  { discards }: Ack,
  operation: SettleOperation,
): Promise<ConsumerOutcome> {
  return discards === true ? leader.updateConsumer(operation) : settleUnlessRejected(leader, operation)
}

/**
 * Removes from `finished`, the list of jobs that had ended before this ack, those that an earlier attempt of the same
 * ack has discarded. Their status is `unknown`, so their worker could not otherwise tell that its own ack completed
 * them.
 */
function withoutOwnAcks(
  { replica }: PartitionLeader,
  consumerId: number,
  outcome: ConsumerOutcome,
): ConsumerOutcome {
  const { finished = [] } = outcome
  const { committed, appendTime } = replica
  const own: LeasedRange[] = []
  for (const { requestId, from, to } of finished)
    for (let offset = from; offset < to; offset++)
      if (committed.discardedResults?.get(consumerId, offset, appendTime)?.requestId === requestId)
        own.push({ requestId, from: offset, to: offset + 1 })
  return own.length === 0 ? outcome : { ...outcome, finished: withoutRanges(finished, own) }
}

/**
 * Returns true if the commit of a consumer's ack may be deferred, because nothing is waiting for it. A request that
 * needs the ack later reads or appends to the Raft log, which ends the delay.
 */
function mayDefer(
  leader: PartitionLeader,
  consumerId: number,
  leases: ConsumerLeases,
  { terms }: AckRules,
): boolean {
  return (
    terms !== undefined &&
    (terms.order ?? 'any') === 'any' &&
    (terms.keyConcurrency ?? terms.keyRateLimit) === undefined &&
    leases.cursor >= leader.projection.stableOffset &&
    leader.replica.heldKeys.size === 0 &&
    !leader.jobWatchers.isWatching(consumerId) &&
    (leases.nextExpiry() ?? 0) - leases.now >= DEFERRED_LEASE_MS_MIN
  )
}

function resultsToStore(
  leases: ConsumerLeases,
  { messages, results, discardsCompleted }: Ack,
  { terms, isCompacted = false, needsOutcome }: AckRules,
): ReadonlyMap<number, Result> | undefined {
  // From this offset on, an ordinary ack needs no outcome. A compacted topic still stores one before `keptTo`, to
  // replace any outcome that a seek has kept for the job.
  const inferredFrom = isCompacted ? (leases.outcomeLog?.summary.keptTo ?? 0) : leases.knownFrom
  const uncertain =
    leases.hasDead || needsOutcome !== undefined || discardsCompleted === true
      ? messages
      : messages.filter(({ from }) => from < inferredFrom)
  if (uncertain.length === 0 && results === undefined) return undefined
  const stored = new Map<number, Result>()
  for (const { requestId, from, to } of uncertain)
    for (const lease of leases.within(from, to)) {
      if (lease.state === 'blocked' || lease.requestId !== requestId) continue
      // A stored lease may be marked for the move to the dead-letter topic only by its delivery count.
      if (!isFailure(lease) && lease.deliveries > (lease.deliveriesMax ?? terms?.deliveriesMax ?? Infinity))
        continue
      for (let offset = Math.max(from, lease.from); offset < Math.min(to, lease.to); offset++)
        if (
          needsOutcome?.(offset) === true ||
          isFailure(lease) ||
          offset < inferredFrom ||
          discardsCompleted === true
        )
          stored.set(offset, isFailure(lease) ? FAILURE : NO_RESULT)
    }
  for (const result of results ?? [])
    stored.set(result.offset, Buffer.byteLength(result.text) > JOB_RESULT_BYTES_MAX ? TOO_LARGE : result)
  return stored
}
