import type { OutcomeSequence } from '@sluice/domain'
import {
  type ConsumerLeases,
  FINAL_STATES,
  type FinalState,
  finalStateOf,
  type HeldKey,
  isInWindow,
  type JobOutcome,
  type LoggedOutcome,
  type OutcomeIdentity,
  stateOfLease,
} from '@sluice/partition'
import type { HoldingLeader, KeyState } from './held-deadlines.js'

/** A job's status, as far as its key depends on it. It is `removed` if it is cancelled, being cancelled or discarded. */
type Standing = 'unfinished' | 'finished' | 'removed' | 'unknown' | 'unread'

/** The result of reading one job's outcome in one group. */
interface OutcomeRead {
  readonly consumerId: number
  /** The read includes every change before this sequence number. */
  readonly next: OutcomeSequence
  readonly outcome: OutcomeIdentity | undefined
}

/**
 * Decides whether the job of a held key has been removed, which means that it is cancelled, `cancelling` or `unknown`.
 * It follows `jobStatusOf` without I/O, so it remembers the messages and outcomes that the leader has read.
 */
export class HeldJobs {
  readonly #leader: HoldingLeader
  readonly #isCompacted: () => boolean
  readonly #outcomes = new WeakMap<HeldKey, readonly OutcomeRead[]>()
  readonly #deleted = new WeakSet<HeldKey>()
  /** The keys whose messages are stored, by the partition's page cache. Deleting single messages replaces that cache. */
  readonly #stored = new WeakMap<object, WeakSet<HeldKey>>()

  constructor(leader: HoldingLeader, isCompacted: () => boolean) {
    this.#leader = leader
    this.#isCompacted = isCompacted
  }

  /** @param pages the partition's page cache before the read */
  recordMessage(row: HeldKey, isStored: boolean, pages: object): void {
    if (!isStored) this.#deleted.add(row)
    else this.#stored.set(pages, (this.#stored.get(pages) ?? new WeakSet()).add(row))
  }

  /** Returns `undefined` unless the message has been read since the last compaction. */
  hasMessage(row: HeldKey): boolean | undefined {
    const { logStart, pages } = this.#leader.replica
    if (row.offset < logStart || this.#deleted.has(row)) return false
    return this.#stored.get(pages)?.has(row) === true ? true : undefined
  }

  /** @param found the job's committed outcome in this turn of the event loop */
  recordOutcome(row: HeldKey, consumerId: number, found: JobOutcome | LoggedOutcome | undefined): void {
    const log = this.#leases(consumerId).outcomeLog
    if (log === undefined) return
    const outcome =
      found !== undefined && 'sequence' in found
        ? { offset: found.offset, state: found.state, sequence: found.sequence }
        : undefined
    const others = this.#outcomes.get(row)?.filter((read) => read.consumerId !== consumerId) ?? []
    this.#outcomes.set(row, [...others, { consumerId, next: log.summary.next, outcome }])
  }

  isOutcomeUnread(row: HeldKey, consumerId: number): boolean {
    return this.#endingOf(row, consumerId, this.#leases(consumerId)) === 'unread'
  }

  /**
   * A job that a group knows nothing about has the final state that it had in the group's predecessors.
   * @param lineage the consumer ids of a group and of its predecessors, newest first
   */
  stateIn(row: HeldKey, lineage: readonly number[]): KeyState {
    for (const [i, consumerId] of lineage.entries()) {
      const leases = this.#leases(consumerId)
      const standing = this.#standingOf(row, consumerId, leases)
      if (standing === 'unread') return standing
      if (standing === 'finished' || (standing === 'unfinished' && i === 0)) return 'held'
      if (this.#isChanging(row, consumerId, leases)) return 'unread'
      if (standing !== 'unknown') break
    }
    return 'free'
  }

  /** Tells a finished job's failure from its completion. An outcome that was read earlier stays valid until any outcome is removed. */
  hasFailed(row: HeldKey, consumerId: number): boolean | 'unread' {
    const { offset, key } = row
    const leases = this.#leases(consumerId)
    // A finished job has a lease only if it has failed.
    if (leases.find(offset, key) !== undefined) return true
    if (leases.outcomeLog?.mayHave(offset, offset + 1, ['failed']) === false) return false
    const ending = this.#endingOf(row, consumerId, leases)
    if (ending !== 'unread') return ending === 'failed'
    const read = this.#readOf(row, consumerId)
    if (read?.outcome === undefined || read.next < leases.outcomeLog!.summary.removedTo) return 'unread'
    return read.outcome.state === 'failed'
  }

  #standingOf(row: HeldKey, consumerId: number, leases: ConsumerLeases): Standing {
    const { offset, key } = row
    const lease = leases.find(offset, key)
    if (lease === undefined && leases.isCancelled(offset)) return 'removed'
    const hasMessage = this.hasMessage(row)
    if (hasMessage !== false && (lease !== undefined || offset >= leases.cursor)) {
      const state = lease && stateOfLease(lease, leases.now)
      if (state === 'cancelling') return 'removed'
      // Only compaction deletes an unfinished job's message from the middle of a partition.
      if (hasMessage === undefined && this.#isCompacted()) return 'unread'
      return state === 'failed' ? 'finished' : 'unfinished'
    }
    if (hasMessage !== false && leases.isKnown(offset)) return hasMessage === true ? 'finished' : 'unread'
    if (leases.hasMark(offset, 'discarded')) return 'removed'
    if (leases.hasMark(offset, 'dropped')) return 'unknown'
    const ending = this.#endingOf(row, consumerId, leases)
    if (ending === undefined || ending === 'unread') return ending ?? 'unknown'
    return ending === 'cancelled' ? 'removed' : 'finished'
  }

  /** Returns the final state of the job's outcome, if it has one. The changes in memory override a read, as in `OutcomeReads`. */
  #endingOf(row: HeldKey, consumerId: number, leases: ConsumerLeases): FinalState | 'unread' | undefined {
    const { offset } = row
    const log = leases.outcomeLog
    if (log === undefined) {
      const outcome = leases.residentOutcomes?.get(offset)
      return outcome && finalStateOf(outcome)
    }
    const endingIn = (outcome: OutcomeIdentity | undefined): FinalState | undefined =>
      outcome !== undefined && isInWindow(outcome, log.summary) ? finalStateOf(outcome) : undefined
    const recent = this.#leader.replica.committed.recentOutcomes?.get(consumerId)
    const change = recent?.at(offset)
    if (change !== undefined) return change === 'removed' ? undefined : endingIn(change)
    const firstInMemory = recent?.firstSequence ?? log.summary.next
    if (!log.mayHave(offset, offset + 1, FINAL_STATES, firstInMemory)) return undefined
    const read = this.#readOf(row, consumerId)
    if (read === undefined || read.next < firstInMemory) return 'unread'
    return read.outcome !== undefined && recent?.hides(read.outcome) === true
      ? undefined
      : endingIn(read.outcome)
  }

  /** Returns true if an uncommitted operation may bring a removed job back: a retry, a seek, or the ack of a cancelling job. */
  #isChanging({ offset, key }: HeldKey, consumerId: number, committed: ConsumerLeases): boolean {
    if (this.#leader.projection.cursorIndex(consumerId) === 0) return false
    const proposed = this.#leader.proposedLeases(consumerId)
    return (
      proposed.find(offset, key) !== committed.find(offset, key) ||
      proposed.isCancelled(offset) !== committed.isCancelled(offset) ||
      (proposed.isKnown(offset) && !committed.isKnown(offset)) ||
      (proposed.cursor <= offset && offset < committed.cursor)
    )
  }

  #readOf(row: HeldKey, consumerId: number): OutcomeRead | undefined {
    return this.#outcomes.get(row)?.find((read) => read.consumerId === consumerId)
  }

  #leases(consumerId: number): ConsumerLeases {
    return this.#leader.replica.consumers.leases(consumerId)
  }
}
