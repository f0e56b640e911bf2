import { BrokerError, type OutcomeSequence } from '@sluice/domain'
import { binarySearch, type Task } from '@sluice/foundation'
import {
  type ConsumerLeases,
  FINAL_STATES,
  type FinalState,
  finalStateOf,
  isInWindow,
  type JobMessage,
  type JobOutcome,
  type JobStatus,
  jobStatusOf,
  type LoggedOutcome,
  storedSizeOf,
} from '@sluice/partition'
import { isRestoring } from '@sluice/persistence'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { sharedRead } from './shared-reads.js'

/** Per read from the database, and per page. */
const READ_BYTES_MAX = 1024 * 1024
/** A page reads this much for each outcome that it needs, until a read has shown that they are larger. */
const OUTCOME_BYTES = 80
const READ_BYTES_MIN = 16 * 1024
/** A read is repeated if a flush overtakes it. */
const ATTEMPTS_MAX = 4
/**
 * Up to `countMax` expected offsets share a read, if they are at most `gapMin` apart. An ordinary ack has no outcome, so
 * the gap grows until a read returns more than `gapMin` outcomes per expected offset.
 */
const SHARED_READ = { countMax: 512, gapMin: 8, gapGrowth: 4 } as const

interface OutcomeQuery {
  readonly from: number
  readonly to?: number
  readonly states?: readonly FinalState[]
  readonly countMax?: number
}

export interface OutcomePage<Outcome = JobOutcome> {
  /** All outcomes of the query before `next`, in offset order. A page can be empty although more follow. */
  readonly outcomes: readonly Outcome[]
  /** The first offset of the next page. It is the query's end after the last page. */
  readonly next: number
}

/** The outcomes of the offsets [from, to) in the database, after the changes before the sequence number `next`. */
interface Loaded {
  readonly from: number
  readonly to: number
  readonly states: readonly FinalState[]
  readonly next: OutcomeSequence
  /** In offset order. */
  readonly outcomes: readonly LoggedOutcome[]
}

type Range = Pick<Loaded, 'from' | 'to' | 'states'>

/**
 * Reads one consumer's committed outcomes for one request on a partition's leader. The changes in memory override the
 * database, and a read counts only while memory has every change since, so no result is older than the committed state.
 */
export class OutcomeReads {
  /** Number of reads from the database. */
  loadCount = 0
  readonly #leader: PartitionLeader
  readonly #consumerId: number
  readonly #task: Task | undefined
  readonly #isBrief: boolean
  #loaded: Loaded | undefined
  #expected: readonly number[] = []
  #gapMax: number = SHARED_READ.gapMin
  #hasReadTooMuch = false
  #outcomeBytes = OUTCOME_BYTES

  /**
   * @param task makes the reads wait for those of the partition's other tasks, or share them
   * @param options with `isBrief`, a stored outcome has only its offset, final state and sequence number
   */
  constructor(leader: PartitionLeader, consumerId: number, task?: Task, { isBrief = false } = {}) {
    this.#isBrief = isBrief
    this.#task = task
    this.#leader = leader
    this.#consumerId = consumerId
  }

  /** Announces the ascending offsets of the next calls of `withStatus`, so that they share reads from the database. */
  expect(offsets: readonly number[]): void {
    this.#expected = offsets
  }

  /**
   * Calls `use` with a job's committed status, in the same turn of the event loop in which that is current.
   * @throws BrokerError NOT_LEADER, STORAGE_FAILED; any error of the database
   */
  async withStatus<Result>(
    { offset }: { readonly offset: number },
    message: JobMessage | undefined,
    use: (
      statusOf: (asked: { readonly timestamp?: number | undefined }) => JobStatus,
      leases: ConsumerLeases,
      outcome: JobOutcome | undefined,
    ) => Result,
  ): Promise<Result> {
    for (let attempt = 0; ; attempt++) {
      const leases = this.#leases()
      const outcome = this.#outcomeOf(leases, offset, message)
      if (outcome !== 'unread')
        return use(
          ({ timestamp }) => jobStatusOf(leases, { offset, timestamp }, message, outcome),
          leases,
          outcome,
        )
      await this.#loadExpected(offset, attempt)
    }
  }

  /**
   * Returns the first outcomes of an offset range, with at most about 1 MiB and usually one query. An ordinary ack has no
   * outcome.
   * @throws BrokerError NOT_LEADER, STORAGE_FAILED; any error of the database
   */
  async page(query: OutcomeQuery): Promise<OutcomePage> {
    const resident = this.#leases().residentOutcomes
    if (resident === undefined) return this.withLogged(query, (page) => page)
    return firstOf(resident.startingAt(query.from), query, query.to ?? Infinity)
  }

  /** Like `page`, for a consumer with an `OutcomeLog`. It calls `use` while the page is current. */
  async withLogged<Result>(
    query: OutcomeQuery,
    use: (page: OutcomePage<LoggedOutcome>, leases: ConsumerLeases) => Result,
  ): Promise<Result> {
    const { from, to = Infinity, states = FINAL_STATES } = query
    for (let attempt = 0; ; attempt++) {
      const leases = this.#leases()
      const log = leases.outcomeLog
      if (log === undefined) return use({ outcomes: [], next: to }, leases)
      const isInMemory = !log.mayHave(from, to, states, this.#firstInMemory(leases))
      const loaded = isInMemory ? undefined : this.#loadedAt(leases, from, states)
      if (!isInMemory && loaded === undefined) {
        await this.#loadPage({ from, to, states }, query.countMax ?? Infinity, attempt)
        continue
      }
      const recent = this.#recent()
      const isLive = (one: LoggedOutcome): boolean => one.offset >= from && isInWindow(one, log.summary)
      const newer = firstOf(recent?.within(from, to, states) ?? [], query, Math.min(loaded?.to ?? to, to))
      const older = firstLive(loaded, query, (one) => isLive(one) && recent?.hides(one) !== true)
      const all = [...older, ...newer.outcomes].filter(isLive).sort((a, b) => a.offset - b.offset)
      return use(firstOf(all, query, newer.next), leases)
    }
  }

  #outcomeOf(
    leases: ConsumerLeases,
    offset: number,
    message: JobMessage | undefined,
  ): JobOutcome | 'unread' | undefined {
    const log = leases.outcomeLog
    if (log === undefined) return leases.residentOutcomes?.get(offset)
    const isOpen =
      offset >= leases.cursor
        ? !leases.isCancelled(offset)
        : leases.find(offset, message?.keyHash) !== undefined
    // A seek keeps the outcome of a job that has no message to replay.
    if (isOpen && (message !== undefined || offset >= log.summary.keptTo)) return undefined
    const recent = this.#recent()
    const change = recent?.at(offset)
    if (change !== undefined)
      return change !== 'removed' && isInWindow(change, log.summary) ? change : undefined
    if (!log.mayHave(offset, offset + 1, FINAL_STATES, this.#firstInMemory(leases))) return undefined
    // A job has one outcome, so a read of only some states suffices if it has found that.
    const { outcomes = [] } = this.#loadedAt(leases, offset, []) ?? {}
    const stored = outcomes[binarySearch(outcomes, (one) => one.offset <= offset) - 1]
    if (stored?.offset === offset && isInWindow(stored, log.summary) && recent?.hides(stored) !== true)
      return stored
    if (this.#loadedAt(leases, offset, FINAL_STATES) === undefined) return 'unread'
    return undefined
  }

  #loadedAt(leases: ConsumerLeases, offset: number, states: readonly FinalState[]): Loaded | undefined {
    const loaded = this.#loaded
    if (loaded === undefined || offset < loaded.from || offset >= loaded.to) return undefined
    const isCurrent = loaded.next >= this.#firstInMemory(leases)
    return isCurrent && states.every((state) => loaded.states.includes(state)) ? loaded : undefined
  }

  async #loadPage(range: Range, countMax: number, attempt: number): Promise<void> {
    const bytesMax = Math.min(Math.max(countMax * this.#outcomeBytes, READ_BYTES_MIN), READ_BYTES_MAX)
    await this.#load(range, attempt, bytesMax)
    const { to = Infinity, outcomes = [] } = this.#loaded ?? {}
    if (to < range.to && outcomes.length < countMax)
      this.#outcomeBytes = Math.ceil((2 * bytesMax) / (outcomes.length + 1))
  }

  async #loadExpected(from: number, attempt: number): Promise<void> {
    const first = binarySearch(this.#expected, (offset) => offset <= from)
    let [last, count] = [from, 1]
    for (const offset of this.#expected.slice(first, first + SHARED_READ.countMax - 1)) {
      if (offset - last > this.#gapMax) break
      last = offset
      count++
    }
    await this.#load({ from, to: last + 1, states: FINAL_STATES }, attempt)
    const { to = Infinity, outcomes = [] } = this.#loaded ?? {}
    this.#hasReadTooMuch ||= to <= last || outcomes.length > count * SHARED_READ.gapMin
    this.#gapMax = this.#hasReadTooMuch ? SHARED_READ.gapMin : this.#gapMax * SHARED_READ.gapGrowth
  }

  async #load(range: Range, attempt: number, bytesMax = READ_BYTES_MAX): Promise<void> {
    const { info, outcomeMemory } = this.#leader.replica
    if (attempt === ATTEMPTS_MAX)
      throw new BrokerError(
        'STORAGE_FAILED',
        `the database lacks job outcomes of ${info.name}; retry later`,
        {
          component: 'broker',
        },
      )
    this.loadCount++
    const [consumerId, isBrief] = [this.#consumerId, this.#isBrief]
    const query = { ...range, groupId: info.groupId, consumerId, bytesMax, isBrief }
    const { appliedIndex, position, outcomes, to } = await (this.#task === undefined
      ? outcomeMemory.store.read(query)
      : sharedRead(this.#leader, query, this.#task))
    if (this.#task?.isDue(outcomes.length) === true) await this.#task.yield()
    this.#loaded =
      position === undefined || isRestoring(appliedIndex)
        ? undefined
        : { ...range, to, next: position.next, outcomes }
  }

  /** Memory has all changes from this sequence number on. */
  #firstInMemory({ outcomeLog }: ConsumerLeases): OutcomeSequence {
    return this.#recent()?.firstSequence ?? outcomeLog!.summary.next
  }

  #recent() {
    return this.#leader.replica.committed.recentOutcomes?.get(this.#consumerId)
  }

  #leases(): ConsumerLeases {
    this.#leader.checkCurrent()
    return this.#leader.replica.consumers.leases(this.#consumerId)
  }
}

/** Returns one outcome more than a page has, which tells where the next one starts. */
function firstLive(
  loaded: Loaded | undefined,
  { from, states = FINAL_STATES, countMax = Infinity }: OutcomeQuery,
  isLive: (outcome: LoggedOutcome) => boolean,
): readonly LoggedOutcome[] {
  const { outcomes = [] } = loaded ?? {}
  const found: LoggedOutcome[] = []
  const first = binarySearch(outcomes, ({ offset }) => offset < from)
  for (let i = first; i < outcomes.length && found.length <= countMax; i++)
    if (states.includes(finalStateOf(outcomes[i]!)) && isLive(outcomes[i]!)) found.push(outcomes[i]!)
  return found
}

/** Outcomes that a page may pass over, because they have another state. */
const VISITED_MAX = 100_000

function firstOf<Outcome extends JobOutcome>(
  ordered: Iterable<Outcome>,
  { states = FINAL_STATES, countMax = Infinity }: OutcomeQuery,
  end: number,
): OutcomePage<Outcome> {
  const outcomes: Outcome[] = []
  let bytes = 0
  let visited = 0
  for (const outcome of ordered) {
    if (outcome.offset >= end) break
    const isWanted = states.includes(finalStateOf(outcome))
    const isFull = outcomes.length >= countMax || bytes >= READ_BYTES_MAX
    if ((isWanted && isFull) || ++visited > VISITED_MAX) return { outcomes, next: outcome.offset }
    if (!isWanted) continue
    outcomes.push(outcome)
    bytes += storedSizeOf(outcome)
  }
  return { outcomes, next: end }
}
