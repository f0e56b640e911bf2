import type { ResolvedFailure, ResolveFailuresRequest } from '@sluice/contracts'
import { FilterMatcher, type LeaseTerms } from '@sluice/domain'
import { Task } from '@sluice/foundation'
import {
  CONSUMER_LEASE_BYTES_MAX,
  type FailureMark,
  isFailure,
  type JobMessage,
  type Lease,
  type LeaseRange,
  NO_REQUEST,
  placementOf,
} from '@sluice/partition'
import { confirmConsumer } from '../delivery/groups/consumer-state.js'
import { acknowledge } from '../delivery/acks/job-acks.js'
import { exemptionOf } from '../delivery/leasing/job-expiry.js'
import { JobMessages } from '../delivery/reading/job-messages.js'
import type { PartitionReader } from '../delivery/reading/partition-reader.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { checkRemovable, pagesAround } from '../replica/removable-outcomes.js'
import { callField, isAnothersDiscard } from '../jobs/discard-calls.js'
import { OutcomeReads } from '../jobs/outcome-reads.js'
import { tallyRetry } from '../jobs/retry-tallies.js'

type Letter = ResolveFailuresRequest['letters'][number]
type Terms = Pick<LeaseTerms, 'order' | 'keyRateLimit' | 'deliveriesMax' | 'filter'>

const ENDINGS = ['discarded', 'dropped'] as const

/** What a partition knows about the job of a dead letter. */
interface LetterVerdict {
  /**
   * A job is `open` while it waits or runs again. Its dead letter is `stale` only once the job has completed, was
   * cancelled, or has failed again, because a seek can still pass an open job. A `foreign` dead letter is that of a lost
   * message, whose offset another job has now.
   */
  readonly kind: 'failed' | 'open' | 'stale' | 'discarded' | 'dropped' | 'unknown' | 'foreign'
  readonly message: JobMessage | undefined
  /** The job's timestamp, unless neither its message nor its outcome is stored. */
  readonly timestamp: number | undefined
  /** When the last attempt of a failed job was delivered, or 0. */
  readonly attemptAt: number
  /** The proposed lease of a failed job that is parked, or is being moved to the dead-letter topic. */
  readonly lease?: LeaseRange | undefined
}

/** Compares one consumer's dead letters with their jobs, for one request on the partition's leader. */
export class LetterVerdicts {
  readonly #leader: PartitionLeader
  readonly #reader: PartitionReader
  readonly #consumerId: number
  readonly #terms: Terms
  readonly #messages: JobMessages
  readonly #outcomes: OutcomeReads

  constructor(leader: PartitionLeader, reader: PartitionReader, consumerId: number, terms: Terms) {
    this.#leader = leader
    this.#reader = reader
    this.#consumerId = consumerId
    this.#terms = terms
    this.#messages = new JobMessages(leader.replica, reader, terms.filter && new FilterMatcher(terms.filter))
    this.#outcomes = new OutcomeReads(leader, consumerId)
  }

  /** Announces the ascending offsets of the next calls of `judge`, so that they share reads from the database. */
  expect(offsets: readonly number[]): void {
    this.#outcomes.expect(offsets)
  }

  /** Calls `use` in the same turn of the event loop in which the verdict holds for the proposed state. */
  async judge<Result>(
    { offset, attemptAt, timestamp }: Letter,
    use: (verdict: LetterVerdict) => Result,
  ): Promise<Result> {
    const message = await this.#messages.read(offset)
    return this.#outcomes.withStatus({ offset }, message, (statusOf, committed, outcome) => {
      const proposed = this.#leader.proposedLeases(this.#consumerId)
      const job = { message, timestamp: (outcome ?? message)?.timestamp, attemptAt: 0 }
      const failedAt = (startedAt: number, lease?: LeaseRange): Result =>
        use({
          message,
          timestamp: job.timestamp,
          kind: attemptAt > 0 && attemptAt < startedAt ? 'stale' : 'failed',
          attemptAt: startedAt,
          lease,
        })
      // After a forced recovery or a restore, another message can have the offset.
      if (job.timestamp !== undefined && job.timestamp !== (timestamp ?? job.timestamp))
        return use({ kind: 'foreign', message: undefined, timestamp: undefined, attemptAt: 0 })
      const mark = ENDINGS.find((one) => proposed.hasMark(offset, one))
      if (mark !== undefined) return use({ ...job, kind: mark })
      if (job.timestamp === undefined) {
        // Compaction can remove the message of a job that still blocks its key.
        const [lease] = proposed.within(offset, offset + 1)
        return use({ ...job, kind: 'unknown', lease: lease?.state === 'parked' ? lease : undefined })
      }
      // A seek cannot replay a job without a message.
      if (
        message === undefined &&
        outcome?.state === 'failed' &&
        offset < (proposed.outcomeLog?.summary.keptTo ?? 0)
      )
        return failedAt(outcome.startedAt)
      if (proposed.isCancelled(offset)) return use({ ...job, kind: 'stale' })
      if (offset >= proposed.cursor) return use({ ...job, kind: 'open' })
      const open = proposed.find(offset, message?.keyHash)
      const lease = open ?? committed.find(offset, message?.keyHash)
      if (lease !== undefined && this.#isDead(lease))
        return failedAt(lease.deliveredAt.at(-1) ?? 0, open && lease)
      if (lease !== undefined) return use({ ...job, kind: 'open' })
      if (outcome?.state === 'failed') return failedAt(outcome.startedAt)
      const { state } = statusOf({})
      if (state === 'completed' || state === 'cancelled') return use({ ...job, kind: 'stale' })
      return use({ ...job, kind: state === 'unknown' ? 'unknown' : 'open' })
    })
  }

  /** Returns true if the job's message is stored, and has this value. */
  async hasValue(offset: number, value: Uint8Array | null): Promise<boolean> {
    if ((await this.#messages.read(offset)) === undefined) return false
    const own = this.#messages.recordAt(offset).value
    return own === null || value === null ? own === value : Buffer.compare(own, value) === 0
  }

  /** @param check runs in the same turn of the event loop as each proposal, and throws to prevent it */
  async resolve(
    { action, letters, reportsReplays, tallyId }: Omit<ResolveFailuresRequest, 'consumerId'>,
    check?: () => void,
  ): Promise<readonly ResolvedFailure[]> {
    const { replica } = this.#leader
    const task = new Task('resolution of dead letters', { owner: replica.info.topic })
    const ascending = letters.toSorted((a, b) => a.offset - b.offset)
    if (action !== 'check' && action !== 'claim')
      await checkRemovable(replica, this.#consumerId, pagesAround(ascending))
    await confirmConsumer(this.#leader, this.#consumerId)
    const proposals: Promise<unknown>[] = []
    const outcomes = new Map<Letter, ResolvedFailure>()
    this.expect(ascending.map(({ offset }) => offset))
    for (const letter of ascending) {
      if (task.isDue()) await task.yield()
      const propose = (decided: Promise<unknown>): void => {
        // A failure is reported below.
        decided.catch(() => undefined)
        proposals.push(tallyRetry(this.#leader, { tallyId, offset: letter.offset }, decided))
      }
      const outcome = await this.judge(letter, (verdict) => {
        check?.()
        if (reportsReplays === true && this.#awaitsReplay(letter, verdict)) return 'replayed'
        if (action === 'discard') return this.#discard(letter, verdict, propose)
        if (action === 'check' && verdict.kind === 'discarded' && tallyId !== undefined) {
          const job = { consumerId: this.#consumerId, offset: letter.offset }
          if (isAnothersDiscard(this.#leader, job, tallyId)) return 'stale'
        }
        return this.#resolve(action, letter, verdict, propose)
      })
      outcomes.set(letter, outcome)
    }
    await Promise.all([...proposals, confirmConsumer(this.#leader, this.#consumerId)])
    return letters.map((letter) => outcomes.get(letter)!)
  }

  /** Returns true if a job waits, but not with the fresh lease that a redrive would have given it. */
  #awaitsReplay({ offset }: Letter, { kind, message }: LetterVerdict): boolean {
    if (kind !== 'open') return false
    const leases = this.#leader.proposedLeases(this.#consumerId)
    const lease = leases.find(offset, message?.keyHash)
    if (lease === undefined) return offset >= leases.cursor
    // Only filing records the priority 0.
    return (
      lease.state === 'blocked' ||
      (lease.state === 'ready' && (lease.requestId !== NO_REQUEST || lease.priority === 0))
    )
  }

  #resolve(
    action: ResolveFailuresRequest['action'],
    { offset }: Letter,
    { kind, message, lease }: LetterVerdict,
    propose: (decided: Promise<unknown>) => void,
  ): ResolvedFailure {
    if (kind === 'stale' || kind === 'open') return 'stale'
    const [leader, consumerId] = [this.#leader, this.#consumerId]
    if (kind === 'dropped' && leader.proposedLeases(consumerId).hasMark(offset, 'claimed')) return 'stale'
    if (kind === 'discarded' || kind === 'dropped') return kind
    if (action === 'redrive') {
      const leases = leader.proposedLeases(consumerId)
      if (message === undefined || offset < leases.logStart) return 'deleted'
      if (lease === undefined && leases.counts.bytes >= CONSUMER_LEASE_BYTES_MAX) return 'full'
      propose(
        leader.updateConsumer({
          kind: 'redrive',
          consumerId,
          offset,
          ...placementOf(this.#terms, message),
          ...exemptionOf(message),
        }),
      )
    } else if (action === 'unblock' && lease !== undefined) {
      const messages = [{ requestId: lease.requestId, from: offset, to: offset + 1 }]
      propose(acknowledge(leader, this.#reader, { consumerId, messages, discards: true }))
    } else if (action === 'drop' && kind === 'failed' && lease === undefined) {
      leader.openOutcomeLog(consumerId)
      propose(dropFailure(leader, consumerId, offset))
    } else if (action === 'claim' && kind !== 'foreign') propose(this.#mark(offset, 'claimed'))
    return 'done'
  }

  /** Unblocks the job and records its discard in one turn of the event loop, so that no retry comes between them. */
  #discard(
    { offset, callId }: Letter,
    { kind, lease, timestamp = 0 }: LetterVerdict,
    propose: (decided: Promise<unknown>) => void,
  ): ResolvedFailure {
    if (kind === 'foreign') return 'done'
    if (kind === 'open' || kind === 'stale') return 'stale'
    if (kind === 'discarded') return kind
    const [leader, consumerId] = [this.#leader, this.#consumerId]
    const leases = leader.proposedLeases(consumerId)
    if (leases.hasMark(offset, 'claimed')) return kind === 'dropped' ? 'stale' : 'claimed'
    leader.openOutcomeLog(consumerId)
    const proposals: Promise<unknown>[] = []
    if (lease !== undefined) {
      const messages = [{ requestId: lease.requestId, from: offset, to: offset + 1 }]
      // Without an outcome, the ack would make every earlier job `unknown`.
      const finished = { at: leases.now, jobs: [{ offset, timestamp, isError: false, text: '' }] }
      proposals.push(leader.updateConsumer({ kind: 'acknowledge', consumerId, messages, finished }))
    }
    propose(Promise.all([...proposals, this.#mark(offset, 'discarded', callId)]))
    return 'done'
  }

  #mark(offset: number, mark: FailureMark, callId?: number): Promise<unknown> {
    const consumerId = this.#consumerId
    this.#leader.openOutcomeLog(consumerId)
    return this.#leader.updateConsumer({
      kind: 'mark-failure',
      consumerId,
      offset,
      mark,
      ...callField(this.#leader, callId),
    })
  }

  /** A stored lease may be marked for the move to the dead-letter topic only by its delivery count. */
  #isDead(lease: Lease): lease is LeaseRange {
    return (
      lease.state !== 'blocked' &&
      (isFailure(lease) || lease.deliveries > (lease.deliveriesMax ?? this.#terms.deliveriesMax))
    )
  }
}

/** Ends a failure whose dead letter is gone. */
export function dropFailure(leader: PartitionLeader, consumerId: number, offset: number): Promise<unknown> {
  return leader.updateConsumer({ kind: 'mark-failure', consumerId, offset, mark: 'dropped' })
}
