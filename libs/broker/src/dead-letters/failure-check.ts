import {
  DEAD_LETTER_HEADERS,
  FIRST_OUTCOME_SEQUENCE,
  headerTextOf,
  LEASE_ERROR_MAX,
  OUTCOME_SEQUENCES_END,
  type OutcomeSequence,
  type StoredRecord,
} from '@sluice/domain'
import type { Task } from '@sluice/foundation'
import { type ConsumerInfo, isOrReplaces } from '@sluice/metadata'
import type { LeaseRange } from '@sluice/partition'
import { confirmConsumer } from '../delivery/groups/consumer-state.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { replicaRulesOf } from '../replica/replica-rules.js'
import type { IndexedLetter } from './dead-letter-index.js'
import type { FailureLettersParts } from './failure-letters.js'
import { dropFailure, LetterVerdicts } from './letter-verdicts.js'
import { OutcomeReads } from '../jobs/outcome-reads.js'

/** Failures per page, and so the number of concurrent proposals. */
const PAGE_COUNT = 1000
/** Dead letters without a failure that one check examines. */
const JUDGED_MAX = 2000

export interface CheckResult {
  readonly stale: readonly IndexedLetter[]
  /** The offsets of the jobs that have a dead letter, and may be unfinished. */
  readonly open: ReadonlySet<number>
  /** The lowest sequence number of a failure that has a dead letter, or infinity. */
  readonly liveFrom: OutcomeSequence
  /** The lowest offset of a claimed job that has a dead letter, or infinity. */
  readonly claimedFrom: number
  /** False if the check must be repeated. */
  readonly isComplete: boolean
}

/**
 * Makes one consumer's failures in one partition agree with its dead letters. A dead letter is stored before its job fails,
 * so create the check before the dead letters are indexed: it drops only the failures that exist by then.
 */
export class FailureCheck {
  readonly consumer: ConsumerInfo
  readonly #parts: FailureLettersParts
  readonly #leader: PartitionLeader
  readonly #sequenceEnd: OutcomeSequence
  readonly #parked: readonly LeaseRange[]

  constructor(parts: FailureLettersParts, leader: PartitionLeader, consumer: ConsumerInfo) {
    this.consumer = consumer
    this.#parts = parts
    this.#leader = leader
    const leases = leader.replica.consumers.leases(consumer.id)
    this.#sequenceEnd = leases.outcomeLog?.summary.next ?? FIRST_OUTCOME_SEQUENCE
    this.#parked = leases.parked()
  }

  /** @param all the dead letters of the partition @throws BrokerError; any error of the database */
  async run(all: Iterable<IndexedLetter>, task: Task): Promise<CheckResult> {
    const { source, reader } = this.#parts
    const { id, topic, leases } = this.consumer
    // After a split, each successor sees all dead letters, and its filter hides the jobs of the others.
    const isOwned = (letter: IndexedLetter): boolean => {
      const current = source.state.consumer(id)
      return (
        current !== undefined &&
        isOrReplaces(current, letter.consumerId) &&
        source.state.successorOf(topic, id) === undefined
      )
    }
    const stale: IndexedLetter[] = []
    const { own, newest, unmatched } = await this.#sort(all, task)
    // A deposed leader would take the dead letters of later failures for stale.
    await confirmConsumer(this.#leader, id)
    const verdicts = new LetterVerdicts(this.#leader, reader, id, leases!)
    const isUnblocked = await this.#unblock(verdicts, unmatched, task)
    const liveFrom = await this.#dropFailures(unmatched, task)
    let isComplete = !isUnblocked
    let judgedCount = 0
    const staleJobs = new Set<number>()
    const open = new Set<number>()
    for (const letter of unmatched.values()) {
      if (task.isDue()) await task.yield()
      if (!isOwned(letter)) continue
      const outcome = judgedCount < JUDGED_MAX ? await this.#judge(verdicts, letter, task) : 'open'
      if (outcome === 'open') open.add(letter.originalOffset)
      if (outcome === 'stale') staleJobs.add(letter.originalOffset)
      if (outcome === 'repeat') isComplete = false
      if (outcome === 'stale' || outcome === 'repeat') judgedCount++
    }
    const proposed = this.#leader.proposedLeases(id)
    let claimedFrom = Infinity
    for (const letter of own) {
      if (task.isDue()) await task.yield()
      if (proposed.hasMark(letter.originalOffset, 'claimed'))
        claimedFrom = Math.min(claimedFrom, letter.originalOffset)
      const last = newest.get(letter.originalOffset)!
      if (!staleJobs.has(letter.originalOffset) && letter.attemptAt === last.attemptAt) continue
      if (!isOwned(letter)) continue
      if (letter === last || (await this.#recordOf(verdicts, letter, task)) !== undefined) stale.push(letter)
    }
    await confirmConsumer(this.#leader, id)
    return { stale, open, liveFrom, claimedFrom, isComplete: isComplete && judgedCount < JUDGED_MAX }
  }

  /** Finds the consumer's dead letters. Both maps have the newest one of each job, by the job's offset. */
  async #sort(
    all: Iterable<IndexedLetter>,
    task: Task,
  ): Promise<
    { readonly own: readonly IndexedLetter[] } & Record<'newest' | 'unmatched', Map<number, IndexedLetter>>
  > {
    const own: IndexedLetter[] = []
    const [newest, unmatched] = [new Map<number, IndexedLetter>(), new Map<number, IndexedLetter>()]
    for (const letter of all) {
      if (task.isDue()) await task.yield()
      if (!isOrReplaces(this.consumer, letter.consumerId)) continue
      own.push(letter)
      if (letter.attemptAt < (newest.get(letter.originalOffset)?.attemptAt ?? 0)) continue
      newest.set(letter.originalOffset, letter)
      unmatched.set(letter.originalOffset, letter)
    }
    return { own, newest, unmatched }
  }

  /** Finishes the parked jobs that have no dead letter, and takes the others out of `unmatched`. Returns false if all have one. */
  async #unblock(
    verdicts: LetterVerdicts,
    unmatched: Map<number, IndexedLetter>,
    task: Task,
  ): Promise<boolean> {
    const letters = []
    for (const { from, to, deliveredAt } of this.#parked) {
      if (task.isDue(to - from)) await task.yield()
      for (let offset = from; offset < to; offset++)
        if (!unmatched.delete(offset) && letters.length < PAGE_COUNT)
          letters.push({ offset, attemptAt: deliveredAt.at(-1) ?? 0 })
    }
    if (letters.length === 0) return false
    await verdicts.resolve({ action: 'unblock', letters })
    await verdicts.resolve({ action: 'drop', letters })
    return true
  }

  /** Drops the failures that have no dead letter, and takes the others out of `unmatched`. Returns `liveFrom`. */
  async #dropFailures(unmatched: Map<number, IndexedLetter>, task: Task): Promise<OutcomeSequence> {
    const [leader, consumerId] = [this.#leader, this.consumer.id]
    const outcomes = new OutcomeReads(leader, consumerId)
    let liveFrom = OUTCOME_SEQUENCES_END
    for (let from = 0; from < Infinity;) {
      if (task.isDue(PAGE_COUNT)) await task.yield()
      await outcomes.withLogged({ from, states: ['failed'], countMax: PAGE_COUNT }, (page, leases) => {
        const gone: number[] = []
        for (const { offset, sequence } of page.outcomes) {
          // A seek may have kept the failure of a job that it replays, so that dead letter must still be judged.
          const hasLetter =
            offset < leases.outcomeLog!.summary.keptTo ? unmatched.has(offset) : unmatched.delete(offset)
          if (hasLetter || sequence >= this.#sequenceEnd)
            liveFrom = Math.min(liveFrom, sequence) as OutcomeSequence
          // The ack of a replayed job may be in flight, and its new outcome must stay.
          else if (
            !leader.projection.removesOutcome(consumerId, offset) &&
            leases.within(offset, offset + 1).length === 0
          )
            gone.push(offset)
        }
        from = page.next
        return Promise.all(gone.map((offset) => dropFailure(leader, consumerId, offset)))
      })
    }
    return liveFrom
  }

  /** Reads a dead letter, unless another message has its original's offset, as after a forced recovery or a restore. */
  async #recordOf(
    verdicts: LetterVerdicts,
    letter: IndexedLetter,
    task: Task,
  ): Promise<StoredRecord | undefined> {
    const job = { offset: letter.originalOffset, attemptAt: 0 }
    const timestamp = await verdicts.judge(job, (verdict) => verdict.timestamp)
    const record =
      timestamp === undefined ? undefined : (await this.#parts.letters.read([letter], task)).get(letter)
    if (record === undefined || Math.max(record.timestamp, 0) === timestamp) return record
    // Such a topic replaces the original's timestamp.
    const { hasLogAppendTime } = replicaRulesOf(this.#parts.source.state, letter.partition.topic)
    return hasLogAppendTime && (await verdicts.hasValue(job.offset, record.value)) ? record : undefined
  }

  /**
   * A group's dead letter can be stored after it was taken over. Its job is then `unknown` here, and the newest group that
   * knows the job decides.
   */
  async #isStaleInPredecessor({ consumerId, originalOffset: offset }: IndexedLetter): Promise<boolean> {
    const [leader, { reader, source }] = [this.#leader, this.#parts]
    const { predecessors = [] } = this.consumer
    for (const { id } of predecessors.slice(0, predecessors.findIndex((one) => one.id === consumerId) + 1)) {
      const terms = source.state.consumer(id)?.leases
      if (terms === undefined) continue
      // In a deleted group, every job looks as if it was waiting.
      const kind = await new LetterVerdicts(leader, reader, id, terms).judge(
        { offset, attemptAt: 0 },
        (verdict) => (leader.proposedLeases(id).outcomeLog === undefined ? 'unknown' : verdict.kind),
      )
      if (kind !== 'unknown' && kind !== 'dropped') return kind === 'stale' || kind === 'discarded'
    }
    return false
  }

  /** Restores the failure of an `unknown` job. */
  async #judge(
    verdicts: LetterVerdicts,
    letter: IndexedLetter,
    task: Task,
  ): Promise<'open' | 'stale' | 'repeat' | 'unchanged'> {
    const [leader, consumerId] = [this.#leader, this.consumer.id]
    const { originalOffset: offset, attemptAt: startedAt } = letter
    const job = { offset, attemptAt: 0 }
    const leases = leader.proposedLeases(consumerId)
    // After a seek, this saves a read for each job that waits.
    if (offset >= leases.cursor && !leases.isCancelled(offset)) return 'open'
    const first = await verdicts.judge(job, (verdict) => verdict)
    if (first.kind === 'open' || first.lease !== undefined) return 'open'
    // Without its message, the mark is all that identifies a discarded job.
    if (first.kind === 'discarded' && first.timestamp === undefined) return 'stale'
    const record = first.kind === 'failed' ? undefined : await this.#recordOf(verdicts, letter, task)
    if (record === undefined) return 'unchanged'
    if (first.kind === 'stale' || first.kind === 'discarded' || (await this.#isStaleInPredecessor(letter)))
      return 'stale'
    await verdicts.judge(job, async ({ kind, timestamp }) => {
      const removedTo = leader.proposedLeases(consumerId).outcomeLog?.summary.removedTo ?? 0
      // A redrive may have removed the dead letter since it was read. The first outcome of a log is preceded by a removal.
      if (
        (kind !== 'unknown' && kind !== 'dropped') ||
        timestamp === undefined ||
        removedTo > Math.max(this.#sequenceEnd, 1)
      )
        return
      leader.openOutcomeLog(consumerId)
      const lastError = headerTextOf(record, DEAD_LETTER_HEADERS.lastError)?.slice(0, LEASE_ERROR_MAX)
      await leader.updateConsumer({
        kind: 'restore-failure',
        consumerId,
        offset,
        at: leader.replica.appendTime,
        timestamp,
        attempts: Number(headerTextOf(record, DEAD_LETTER_HEADERS.deliveries)) || 0,
        startedAt,
        text: headerTextOf(record, DEAD_LETTER_HEADERS.error)?.slice(0, LEASE_ERROR_MAX) ?? '',
        ...(lastError !== undefined && { lastError }),
      })
    })
    return 'repeat'
  }
}
