import type {
  FindLettersRequest,
  FoundLetter,
  ResolvedFailure,
  ResolveFailuresRequest,
} from '@sluice/contracts'
import {
  BrokerError,
  FIRST_OUTCOME_SEQUENCE,
  type LeaseTerms,
  OUTCOME_SEQUENCES_END,
  type OutcomeSequence,
} from '@sluice/domain'
import { endedWithin, SerialQueue, Task, type WorkKind } from '@sluice/foundation'
import { activeTermsOf, type ConsumerInfo, isReplaced } from '@sluice/metadata'
import type { ConsumerLeases } from '@sluice/partition'
import { LetterVerdicts } from './letter-verdicts.js'
import type { PartitionLeader, PartitionReplica } from '../replica/partition-replica.js'
import { isSparse, type LetterView } from './dead-letter-index.js'
import { type CheckResult, FailureCheck } from './failure-check.js'
import { type FailureLettersParts, findLetters } from './failure-letters.js'
import { markInLineage } from './lineage-marks.js'
import { OpenFailures } from './open-failures.js'
import { removeStale, type StaleLetterParts } from './stale-letters.js'

type StoredFailuresParts = FailureLettersParts &
  StaleLetterParts & {
    readonly replicas: ReadonlyMap<number, PartitionReplica>
    /** How often the dead-letter topics are checked for changes. */
    readonly checkMs: number
  }

/** A check reads all stored failures of one partition. */
const FAILURE_CHECK: WorkKind = { name: 'check of failures', percent: 10, pauseMsMax: 60_000 }
/** How long a seek or a takeover waits for a check, which a slow or unavailable dead-letter topic delays. */
const CHECK_WAIT_MS = 2000
/** One check removes the stale dead letters, and the next confirms that. */
const TAKEOVER_CHECKS_MAX = 2

interface Checked {
  readonly views: readonly LetterView[]
  readonly reopenCount: number
  /** See `#ownersOf`. */
  readonly owners: string
  /** By consumer id. `failures` changes with each new failure. */
  readonly consumers: Map<
    number,
    Pick<CheckResult, 'liveFrom' | 'claimedFrom'> & { readonly failures: string; readonly hasStale: boolean }
  >
  /** Some stale dead letters were found, and may be left. */
  hasStale: boolean
}

/** A partition during one term in which this broker leads it. */
interface Term {
  /** Counts the redrives, discards, claims and seeks, each of which outdates a check. */
  reopenCount: number
  /** The discards and claims in replaced groups. They run one at a time, so that one of them wins in all successors. */
  readonly markings: SerialQueue
  pausedUntilMs: number
  readonly open: OpenFailures
  checked?: Checked | undefined
}

/** Keeps the jobs of the partitions that this broker leads failed for exactly as long as their dead letters are stored (ADR 56). */
export class StoredFailures {
  readonly #parts: StoredFailuresParts
  readonly #terms = new WeakMap<PartitionLeader, Term>()
  /** The partitions that are checked in the next run. */
  readonly #pending = new Set<PartitionLeader>()
  readonly #checks = new SerialQueue()
  #sweepAtMs = 0

  constructor(parts: StoredFailuresParts) {
    this.#parts = parts
  }

  get isIdle(): boolean {
    return this.#pending.size === 0
  }

  /** @throws BrokerError */
  lettersOf(
    leader: PartitionLeader,
    request: FindLettersRequest,
    terms: LeaseTerms,
  ): Promise<readonly (FoundLetter | null)[]> {
    return findLetters(this.#parts, leader, request, terms)
  }

  /** @throws BrokerError OVERLOADED for a redrive or a discard in a group that another is taking over, and may have copied already */
  async resolve(
    leader: PartitionLeader,
    request: ResolveFailuresRequest,
    terms: LeaseTerms,
  ): Promise<readonly ResolvedFailure[]> {
    if (request.action === 'discard' || request.action === 'claim') return this.#mark(leader, request, terms)
    const { reader, source } = this.#parts
    const verdicts = new LetterVerdicts(leader, reader, request.consumerId, terms)
    // After a discard, the dead letter of an earlier failure would make the job failed again.
    if (request.action === 'unblock' && this.#termOf(leader).open.mayHaveEnded(request.consumerId))
      await this.#checkNow(leader)
    if (request.action !== 'redrive') return verdicts.resolve(request)
    await source.refresh()
    return verdicts.resolve(request, () => {
      if (isReplaced(source.state, request.consumerId))
        throw takenOver(source.state.consumer(request.consumerId)!)
    })
  }

  /** Discards or claims jobs. */
  async #mark(
    leader: PartitionLeader,
    request: ResolveFailuresRequest,
    terms: LeaseTerms,
  ): Promise<readonly ResolvedFailure[]> {
    const { reader, source } = this.#parts
    const { consumerId } = request
    const term = this.#termOf(leader)
    await source.refresh()
    const successorsNow = (): readonly ConsumerInfo[] =>
      isReplaced(source.state, consumerId)
        ? source.state.successorsOf(source.state.consumer(consumerId)!)
        : []
    const successors = successorsNow()
    const check = (): void => {
      const known = successors.filter((successor) => activeTermsOf(successor) !== undefined)
      if (successorsNow().some(({ id }) => !known.some((one) => one.id === id)))
        throw takenOver(source.state.consumer(consumerId)!)
      // The next check of failures finds the claims, and removes a discarded job's dead letter if the read manager does not.
      term.reopenCount++
      this.#pending.add(leader)
    }
    const resolverOf = (id: number, own: LeaseTerms) => (part: ResolveFailuresRequest) =>
      new LetterVerdicts(leader, reader, id, own).resolve(part, check)
    if (successors.length === 0) return resolverOf(consumerId, terms)(request)
    return term.markings.run(() =>
      markInLineage(
        request,
        successors.map(({ id, leases }) => resolverOf(id, leases!)),
        resolverOf(consumerId, terms),
      ),
    )
  }

  /** Returns a function that tells whether the ack of a job must store an outcome, or `undefined` if none must. */
  outcomeRule(leader: PartitionLeader): ((offset: number) => boolean) | undefined {
    const { open } = this.#termOf(leader)
    if (open.isEmpty) return undefined
    // Elsewhere, an ordinary ack stays known until the check has run.
    const hasGaps = isSparse(this.#parts.source.state.topic(leader.replica.info.topic)?.settings ?? {})
    return (offset) => {
      if (open.has(offset) || open.isUnchecked(offset)) this.#pending.add(leader)
      return open.has(offset) || (hasGaps && open.isUnchecked(offset))
    }
  }

  /**
   * Returns the sequence number from which a consumer's failures must be kept. Returns `undefined` if no outcome may expire
   * yet, because a stale dead letter would make its job failed again once that is `unknown`.
   * @param before the outcomes up to this time are due to expire
   */
  liveFrom(leader: PartitionLeader, consumerId: number, before: number): OutcomeSequence | undefined {
    const failures = failuresOf(leader.proposedLeases(consumerId))
    if (failures === '' && this.#parts.letters.topicsOf(leader.replica.info).length === 0)
      return OUTCOME_SEQUENCES_END
    const { checked, reopenCount, open } = this.#termOf(leader)
    if (checked?.reopenCount !== reopenCount || open.mayHaveEnded(consumerId, before)) {
      this.#pending.add(leader)
      return undefined
    }
    if (checked.hasStale) return undefined
    const known = checked.consumers.get(consumerId)
    return known?.failures === failures ? known.liveFrom : FIRST_OUTCOME_SEQUENCE
  }

  /** Returns the lowest offset of a claimed job that may have a dead letter. It is current whenever `liveFrom` is defined. */
  claimedFrom(leader: PartitionLeader, consumerId: number): number {
    if (!this.#mayHaveLetters(leader)) return Infinity
    return this.#termOf(leader).checked?.consumers.get(consumerId)?.claimedFrom ?? 0
  }

  /**
   * Runs a seek between two checks. The first removes stale dead letters, before the seek drops the outcomes that prove
   * them stale. The second restores the failures of the jobs that the seek has passed.
   */
  async aroundSeek<Result>(
    leader: PartitionLeader,
    consumerId: number,
    seek: () => Promise<Result>,
  ): Promise<Result> {
    if (!this.#mayHaveLetters(leader)) return seek()
    const { clock } = this.#parts
    const deadline = clock.monotonic() + CHECK_WAIT_MS
    const { checked, reopenCount, open } = this.#termOf(leader)
    if (checked?.reopenCount !== reopenCount || open.mayHaveEnded(consumerId)) await this.#checkNow(leader)
    const result = await seek()
    if (clock.monotonic() < deadline) await this.#checkNow(leader, deadline - clock.monotonic())
    return result
  }

  /**
   * Removes the stale dead letters of a group whose jobs can no longer be reopened. Its completed jobs are `unknown` in the
   * group that takes over, where such a dead letter would make them failed.
   * @throws BrokerError OVERLOADED if some may be left
   */
  async prepareTakeover(leader: PartitionLeader, predecessorId: number): Promise<void> {
    const { info } = leader.replica
    if (this.#parts.letters.topicsOf(info).length === 0) return
    const term = this.#termOf(leader)
    const { reopenCount } = term
    const isClean = ({ checked, open }: Term): boolean =>
      checked !== undefined &&
      !open.mayHaveEnded(predecessorId) &&
      checked.reopenCount >= reopenCount &&
      checked.consumers.get(predecessorId)?.hasStale === false
    for (let count = 0; !isClean(term); count++) {
      if (count === TAKEOVER_CHECKS_MAX)
        throw new BrokerError(
          'OVERLOADED',
          `The dead letters of ${info.name} must be checked before a group is replaced. Retry, and make sure that its dead-letter topics are available.`,
          { component: 'broker', outcome: 'no' },
        )
      await this.#checkNow(leader)
    }
  }

  #mayHaveLetters({ replica }: PartitionLeader): boolean {
    return this.#parts.letters.topicsOf(replica.info).length > 0
  }

  async #checkNow(leader: PartitionLeader, waitMs = CHECK_WAIT_MS): Promise<void> {
    this.#termOf(leader).pausedUntilMs = 0
    this.#pending.add(leader)
    const waiting = new AbortController()
    await endedWithin([this.check(waiting.signal)], waitMs)
    waiting.abort()
  }

  /** Runs after any check in progress. @throws BrokerError if the metadata is unavailable */
  check(signal: AbortSignal): Promise<void> {
    return this.#checks.run(() => this.#check(signal))
  }

  async #check(signal: AbortSignal): Promise<void> {
    if (signal.aborted) return
    const { letters, source, clock, checkMs } = this.#parts
    const round = new Task(FAILURE_CHECK.name)
    if (clock.monotonic() >= this.#sweepAtMs) {
      this.#sweepAtMs = clock.monotonic() + checkMs
      await this.#sweep(round, signal)
    }
    for (const leader of this.#pending) if (!leader.isCurrent) this.#pending.delete(leader)
    const due = [...this.#pending].filter((leader) => this.#termOf(leader).pausedUntilMs <= clock.monotonic())
    if (due.length === 0) return
    const prepared = []
    for (const leader of due) {
      if (round.isDue()) await round.yield()
      prepared.push(this.#prepare(leader))
    }
    await source.refresh()
    const updates = new Map<string, Promise<readonly LetterView[]>>()
    for (const [i, leader] of due.entries()) {
      // Without a quorum, every dead-letter topic takes a timeout, and their sum would delay the broker's stop.
      signal.throwIfAborted()
      const task = new Task(FAILURE_CHECK, { owner: leader.replica.info.groupId, signal, clock })
      try {
        const views: LetterView[] = []
        for (const topic of letters.topicsOf(leader.replica.info)) {
          if (!updates.has(topic.name)) updates.set(topic.name, letters.update(topic, signal))
          views.push(...(await updates.get(topic.name)!))
        }
        await prepared[i]!(views, task)
      } catch (error) {
        // The partition stays pending.
        if (!(error instanceof BrokerError)) throw error
      } finally {
        this.#terms.get(leader)!.pausedUntilMs = clock.monotonic() + task.pauseMs
      }
    }
  }

  /** Finds the partitions whose dead letters or failures have changed. */
  async #sweep(task: Task, signal: AbortSignal): Promise<void> {
    const { letters, replicas } = this.#parts
    letters.prune()
    const hasChanged = letters.changeDetector()
    for (const replica of [...replicas.values()]) {
      if (task.isDue()) await task.yield()
      if (signal.aborted) {
        this.#sweepAtMs = 0
        return
      }
      if (!replica.isLeading) continue
      const [leader, consumers] = [replica.leader(), this.#consumersOf(replica)]
      if (consumers.length === 0 || this.#pending.has(leader)) continue
      const failures = consumers.map(({ id }) => failuresOf(replica.consumers.leases(id)))
      if (failures.every((text) => text === '') && letters.topicsOf(replica.info).length === 0) continue
      const { checked, open } = this.#termOf(leader)
      if (
        checked?.owners !== this.#ownersOf(replica) ||
        consumers.some(
          ({ id }, i) => checked.consumers.get(id)?.failures !== failures[i] || open.mayHaveEnded(id),
        ) ||
        (await hasChanged(checked.views, replica.info))
      )
        this.#pending.add(leader)
    }
  }

  /** Samples a partition's failures, and returns the function that checks them against the dead letters. */
  #prepare(leader: PartitionLeader): (views: readonly LetterView[], task: Task) => Promise<void> {
    const { replica } = leader
    const term = this.#termOf(leader)
    const { reopenCount } = term
    const owners = this.#ownersOf(replica)
    const checks = this.#consumersOf(replica).map((consumer) => ({
      check: new FailureCheck(this.#parts, leader, consumer),
      failures: failuresOf(replica.consumers.leases(consumer.id)),
    }))
    const recordOpen = term.open.beginCheck(checks.map(({ check }) => check.consumer.id))
    return async (views, task) => {
      const open = new Map<number, ReadonlySet<number>>()
      const checked: Checked = { views, reopenCount, owners, consumers: new Map(), hasStale: false }
      let isComplete = true
      for (const { check, failures } of checks) {
        const letters = this.#parts.letters.lettersOf(views, replica.info)
        const { stale, liveFrom, claimedFrom, ...result } = await check.run(letters, task)
        for (const view of views) await removeStale(this.#parts, view, stale)
        checked.consumers.set(check.consumer.id, {
          liveFrom,
          claimedFrom,
          failures,
          hasStale: stale.length > 0,
        })
        open.set(check.consumer.id, result.open)
        checked.hasStale ||= stale.length > 0
        isComplete &&= result.isComplete || stale.length > 0
      }
      recordOpen(open)
      // If stale dead letters are found twice in a row, the next sweep sees whether their removal makes progress.
      const isRepeated = checked.hasStale && term.checked?.hasStale !== true
      term.checked = isComplete ? checked : undefined
      if (isComplete && !isRepeated && term.reopenCount === reopenCount) this.#pending.delete(leader)
    }
  }

  #termOf(leader: PartitionLeader): Term {
    const known = this.#terms.get(leader)
    if (known !== undefined) return known
    const open = new OpenFailures(leader, () => this.#mayHaveLetters(leader))
    const term: Term = { reopenCount: 0, markings: new SerialQueue(), pausedUntilMs: 0, open }
    leader.projection.onReopen(() => {
      term.reopenCount++
      this.#pending.add(leader)
    })
    this.#terms.set(leader, term)
    return term
  }

  /** Returns a text that changes when a takeover, or its end, gives dead letters to another consumer. */
  #ownersOf(replica: PartitionReplica): string {
    const { state } = this.#parts.source
    return this.#consumersOf(replica)
      .flatMap(({ topic, predecessors = [] }) =>
        predecessors.map(({ id }) => state.successorOf(topic, id)?.id),
      )
      .join()
  }

  /** Omits a consumer during its takeover, which has failures but does not own their dead letters yet. */
  #consumersOf({ info }: PartitionReplica): readonly ConsumerInfo[] {
    const { state } = this.#parts.source
    return Array.from(state.consumersOf(info.topic), (id) => state.consumer(id)!).filter(
      (consumer) => activeTermsOf(consumer) !== undefined,
    )
  }
}

function takenOver({ groupName }: ConsumerInfo): BrokerError {
  return new BrokerError(
    'OVERLOADED',
    `a new group is taking over the jobs of group ${groupName!}; retry when it has started, or resume the old group`,
    { component: 'broker' },
  )
}

/** Returns a text that changes with each new failure, and is empty if there are none. */
function failuresOf({ outcomeLog, counts }: ConsumerLeases): string {
  const newest = outcomeLog?.summary.segments.failed.at(-1)
  if (newest === undefined && counts.parked === 0) return ''
  return [newest?.firstSequence, newest?.bytes, counts.parked].join()
}
