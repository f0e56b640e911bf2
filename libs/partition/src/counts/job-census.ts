import type { ConsumerLeases } from '../consumer/consumer-leases.js'
import { offsetsOfLease } from '../consumer/lease-search.js'
import type { Lease } from '../consumer/lease.js'
import type { MarkPage } from '../outcomes/failure-marks.js'
import { byState, FINAL_STATES, type FinalState, type OffsetRange } from '../outcomes/outcome-window.js'
import type { OutcomeIndex } from './outcome-index.js'
import {
  type BitPage,
  type Tallied,
  talliedLeases,
  talliedMarks,
  talliedPages,
  type Tallies,
} from './tallies.js'

/** The most unfinished jobs that are compared with the outcomes that a seek has kept. */
const REPLAYED_MAX = 10_000

export type OutcomeIndexes = Readonly<Record<FinalState, OutcomeIndex>>

interface StateCount {
  readonly count: number
  readonly accuracy: 'exact' | 'at_least' | 'estimate'
}

export interface Census extends Record<FinalState | 'waiting', StateCount> {
  readonly active: number
  readonly retrying: number
  /** The part of `retrying` whose backoff has ended. */
  readonly due: number
}

type Pages = Tallied<BitPage>

/**
 * Counts one consumer's jobs in the states that `jobStatusOf` gives them, without reading one. A job with an outcome is in
 * that state, and any other job needs its message. It is valid as long as its `ConsumerLeases`.
 */
export class JobCensus {
  readonly #leases: ConsumerLeases
  readonly #tallies: Tallies
  readonly #indexes: OutcomeIndexes
  readonly #leased: Tallied<Lease>
  readonly #outcomes: Readonly<Record<FinalState, Pages>>
  readonly #cancelled: Pages
  readonly #ended: Tallied<MarkPage> | undefined

  /** @param tallies its gaps must include the offsets before the log start */
  constructor(leases: ConsumerLeases, tallies: Tallies, indexes: OutcomeIndexes) {
    const log = leases.outcomeLog
    this.#leases = leases
    this.#tallies = tallies
    this.#indexes = indexes
    this.#leased = talliedLeases(leases.byOffset)
    this.#outcomes = byState((state) => talliedPages(indexes[state].pages))
    this.#cancelled = log ? talliedPages(log.cancelled.byOffset) : this.#outcomes.cancelled
    this.#ended = log?.marks && talliedMarks(log.marks.byOffset)
  }

  /** The offset from which on a finished job with a message, and with no other ending, has completed. */
  get ackedFrom(): number {
    const { outcomeLog, knownFrom, logStart } = this.#leases
    return Math.max(outcomeLog?.knownFrom ?? knownFrom, logStart)
  }

  /**
   * Returns the offset up to which an exact count needs a state's index. A later result or cancellation has its message,
   * so its job would be in the same state without it.
   */
  neededTo(state: FinalState): number {
    if (state === 'failed' || this.#leases.outcomeLog === undefined) return Infinity
    return Math.max(this.#leases.knownFrom, this.#tallies.gaps.end)
  }

  /** Does most of the work of `count` in the steps of a task. Unlike `count`, it may continue after the leases have changed. */
  *prepare(): Generator<number, void> {
    const [tallies, { now }] = [this.#tallies, this.#leases]
    yield* tallies.prepare(this.#leased, now)
    for (const pages of [this.#cancelled, ...Object.values(this.#outcomes)])
      yield* tallies.prepare(pages, now)
    if (this.#ended !== undefined) yield* tallies.prepare(this.#ended, now)
  }

  count(nextOffset: number): Census {
    const { cursor, now, outcomeLog } = this.#leases
    const { waiting, active, retrying, due, failed } = this.#tallies.sum(this.#leased, now)
    const ahead: OffsetRange = [cursor, Math.max(nextOffset, cursor)]
    const replayed = this.#countReplayed()
    const acked = this.#ackedRanges().reduce((sum, range) => sum + this.#countAcked(range), 0)
    const countOf = (state: FinalState, added: number, isComplete = true): StateCount => {
      const count = this.#indexes[state].count + added
      if (replayed === undefined && state !== 'cancelled') return { count, accuracy: 'estimate' }
      return { count, accuracy: isComplete && this.#isCovered(state) ? 'exact' : 'at_least' }
    }
    // A job after the cursor that is still being cancelled has its bit already. Before `forgottenTo`, an outcome can lack one.
    const forgotten: OffsetRange = [0, outcomeLog?.summary.forgottenTo ?? 0]
    const expiredIn = (range: OffsetRange): number =>
      this.#countIn(this.#cancelled, range) - this.#countIn(this.#outcomes.cancelled, range)
    const expired =
      Math.max(expiredIn(forgotten), 0) +
      expiredIn([forgotten[1], Infinity]) -
      this.#countIn(this.#leased, ahead)
    const isMixed = [this.#cancelled, this.#outcomes.cancelled].every(
      (one) => this.#countIn(one, forgotten) > 0,
    )
    return {
      waiting: {
        count: waiting + this.countNew(nextOffset),
        accuracy: outcomeLog !== undefined || this.#isCovered('cancelled') ? 'exact' : 'estimate',
      },
      active,
      retrying,
      due,
      completed: countOf('completed', acked - (replayed?.completed ?? 0), this.#isCovered('failed')),
      failed: countOf('failed', failed - (replayed?.failed ?? 0)),
      cancelled: countOf('cancelled', expired, !isMixed),
    }
  }

  /** Counts the waiting jobs between the cursor and the offset `end`. */
  countNew(end: number): number {
    const { cursor } = this.#leases
    const range: OffsetRange = [cursor, Math.max(end, cursor)]
    return this.#countMessages(range) - this.#countIn(this.#cancelled, range)
  }

  #isCovered(state: FinalState): boolean {
    return this.#indexes[state].coveredTo >= this.neededTo(state)
  }

  /** Returns the offsets at which a job without a lease, an outcome, a cancellation or a mark has completed. */
  #ackedRanges(): readonly OffsetRange[] {
    const { cursor, outcomeLog } = this.#leases
    const end = Math.min(cursor, this.#indexes.failed.coveredTo)
    const skipped = outcomeLog?.summary.skipped ?? []
    return [0, ...skipped.map(([, to]) => to)]
      .map((from, i): OffsetRange => [Math.max(from, this.ackedFrom), Math.min(skipped[i]?.[0] ?? end, end)])
      .filter(([from, to]) => from < to)
  }

  /** Counts the completed jobs that are not in the index. The sets that it subtracts are disjoint. */
  #countAcked(range: OffsetRange): number {
    const { completed, failed } = this.#outcomes
    const others = [completed, failed, this.#cancelled].map((pages) => this.#countIn(pages, range))
    const ended = this.#ended === undefined ? 0 : this.#countIn(this.#ended, range)
    const rest = this.#countMessages(range) - this.#countIn(this.#leased, range) - ended
    return others.reduce((left, count) => left - count, rest)
  }

  /**
   * Counts the outcomes that a seek has kept although their jobs have a message, and have not been replayed yet. That
   * happens if its search for gaps has ended early. Returns `undefined` if there are too many jobs to compare.
   */
  #countReplayed(): Record<FinalState, number> | undefined {
    const { cursor, outcomeLog } = this.#leases
    const keptTo = outcomeLog?.summary.keptTo ?? 0
    const counts = byState((state) => this.#countIn(this.#outcomes[state], [cursor, keptTo]))
    const passed = { from: 0, to: Math.min(cursor, keptTo) }
    const { completed, failed } = this.#outcomes
    if ([completed, failed].every((pages) => this.#countIn(pages, [0, passed.to]) === 0)) return counts
    let left = REPLAYED_MAX
    for (const lease of this.#leases.startingAt(0)) {
      if (lease.from >= passed.to) break
      for (const offset of offsetsOfLease(lease, passed, left + 1)) {
        if (left-- === 0) return undefined
        if (this.#tallies.gaps.has(offset)) continue
        for (const state of FINAL_STATES) counts[state] += Number(this.#indexes[state].has(offset))
      }
    }
    return counts
  }

  #countMessages([from, to]: OffsetRange): number {
    return to - from - this.#tallies.gaps.count(from, to)
  }

  #countIn<Value>(tallied: Tallied<Value>, range: OffsetRange): number {
    return this.#tallies.sum(tallied, this.#leases.now, range).count
  }
}
