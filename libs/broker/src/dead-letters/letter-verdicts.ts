import type { ResolvedFailure, ResolveFailuresRequest } from '@sluice/contracts'
import { FilterMatcher, type LeaseTerms, requireFeature } from '@sluice/domain'
import { Task } from '@sluice/foundation'
import {
  CONSUMER_LEASE_BYTES_MAX,
  isFailure,
  type JobMessage,
  type Lease,
  leaseKeyOf,
  type LeaseRange,
  NO_REQUEST,
} from '@sluice/partition'
import { confirmConsumer } from '../delivery/consumer-state.js'
import { acknowledge } from '../delivery/job-acks.js'
import { exemptionOf } from '../delivery/job-expiry.js'
import { JobMessages } from '../delivery/job-messages.js'
import type { PartitionReader } from '../delivery/partition-reader.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { checkRemovable, pagesAround } from '../replica/removable-outcomes.js'
import { OutcomeReads } from '../jobs/outcome-reads.js'
import { tallyRetry } from '../jobs/retry-tallies.js'

type Letter = ResolveFailuresRequest['letters'][number]
type Terms = Pick<LeaseTerms, 'order' | 'keyRateLimit' | 'deliveriesMax' | 'filter'>

/** What a partition knows about the job of a dead letter. */
interface LetterVerdict {
  /**
   * A job is `open` while it waits or runs again. Its dead letter is `stale` only once the job has completed, was
   * cancelled, or has failed again, because a seek can still pass an open job.
   */
  readonly kind: 'failed' | 'open' | 'stale' | 'unknown'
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

  /** @throws BrokerError UNSUPPORTED_VERSION */
  constructor(leader: PartitionLeader, reader: PartitionReader, consumerId: number, terms: Terms) {
    requireFeature(leader.replica.featureLevel, 'storedFailures', 'Checking a dead letter')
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
      if (job.timestamp === undefined) {
        // Compaction can remove the message of a job that still blocks its key.
        const [lease] = proposed.within(offset, offset + 1)
        return use({ ...job, kind: 'unknown', lease: lease?.state === 'parked' ? lease : undefined })
      }
      // After a forced recovery or a restore, another message can have the offset.
      if (job.timestamp !== (timestamp ?? job.timestamp))
        return use({ kind: 'unknown', message: undefined, timestamp: undefined, attemptAt: 0 })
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

  /** @param check is called in the same turn of the event loop as each proposal, and throws to prevent it */
  async resolve(
    { action, letters, reportsReplays, tallyId }: Omit<ResolveFailuresRequest, 'consumerId'>,
    check?: () => void,
  ): Promise<readonly ResolvedFailure[]> {
    const { replica } = this.#leader
    const task = new Task('resolution of dead letters', { owner: replica.info.topic })
    const ascending = letters.toSorted((a, b) => a.offset - b.offset)
    if (action !== 'check') await checkRemovable(replica, this.#consumerId, pagesAround(ascending))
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
    return lease.state === 'blocked' || (lease.state === 'ready' && lease.requestId !== NO_REQUEST)
  }

  #resolve(
    action: ResolveFailuresRequest['action'],
    { offset }: Letter,
    { kind, message, lease }: LetterVerdict,
    propose: (decided: Promise<unknown>) => void,
  ): ResolvedFailure {
    if (kind === 'stale' || kind === 'open') return 'stale'
    const [leader, consumerId] = [this.#leader, this.#consumerId]
    if (action === 'redrive') {
      const leases = leader.proposedLeases(consumerId)
      if (message === undefined || offset < leases.logStart) return 'deleted'
      if (lease === undefined && leases.counts.bytes >= CONSUMER_LEASE_BYTES_MAX) return 'full'
      const key = leaseKeyOf(this.#terms, message.keyHash)
      propose(
        leader.updateConsumer({
          kind: 'redrive',
          consumerId,
          offset,
          ...(key !== undefined && { key }),
          ...exemptionOf(message),
        }),
      )
    } else if (action === 'unblock' && lease !== undefined) {
      const messages = [{ requestId: lease.requestId, from: offset, to: offset + 1 }]
      propose(acknowledge(leader, this.#reader, { consumerId, messages, discards: true }))
    } else if (action === 'drop' && kind === 'failed' && lease === undefined) {
      leader.openOutcomeLog(consumerId)
      propose(leader.updateConsumer({ kind: 'drop-outcome', consumerId, offset }))
    }
    return 'done'
  }

  /** At feature level 4, only its delivery count marked a lease for the move to the dead-letter topic. */
  #isDead(lease: Lease): lease is LeaseRange {
    return lease.state !== 'blocked' && (isFailure(lease) || lease.deliveries > this.#terms.deliveriesMax)
  }
}
