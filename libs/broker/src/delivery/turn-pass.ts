import { availableOf, type ConsumerLeases, type Lease, type Turn } from '@sluice/partition'
import { undecidedIn } from './batch-deadlines.js'
import { confirmConsumer } from './consumer-state.js'
import type { KeyQueue } from './key-queue.js'
import { lastAttemptOf } from './last-attempts.js'
import type { OrderPass, PassParts, Step } from './lease-step.js'
import type { MessageRange } from './gaps.js'
import type { RangePass } from './range-pass.js'

/** How often one request waits for filing. It then chooses among the keys that are known so far. */
const FILINGS_MAX = 16
/** Messages per lease operation. */
const TURNS_MAX = 1000
/** Keys read from distant offsets, so a request loads several pages at once. After these rounds it returns what it has. */
const LOADS = { atOnce: 8, roundsMax: 4 } as const
/** How many lease operations of one request may find only offsets that compaction has removed. */
const EMPTY_LEASES_MAX = 100

/** Consecutive offsets. `rank` is the position of the earliest turn among them. */
interface Run {
  readonly from: number
  to: number
  rank: number
}

/** The steps of a lease request whose consumer's keys take turns. */
export class TurnPass implements OrderPass {
  readonly #parts: PassParts
  readonly #ranges: RangePass
  readonly #queue: KeyQueue
  /** The offsets of the redeliveries that this request has leased or deferred. */
  readonly #tried = new Set<number>()
  /** The keys that wait for a job whose expiry is undecided. */
  #heldKeys: Set<number> | undefined
  #filings = 0
  #loadRounds = 0
  #emptyLeases = 0

  constructor(parts: PassParts, ranges: RangePass, queue: KeyQueue) {
    this.#parts = parts
    this.#ranges = ranges
    this.#queue = queue
  }

  step(): Step {
    const { leader, request, leased } = this.#parts
    const queue = this.#queue
    if (leased.liveCount >= request.messagesMax) return 'done'
    const filed = leased.count === 0 && this.#filings < FILINGS_MAX ? queue.file() : undefined
    if (filed !== undefined && queue.unfiledCount > 0) {
      this.#filings++
      return filed.then(() => 'continue')
    }
    // The lease, or the confirmation that there is none, follows it in the log and fails with it.
    filed?.catch(() => undefined)
    // Filing has read the clock, and returning to an earlier time would make the index reschedule its leases.
    const now = leader.replica.appendTime
    if (now >= leased.expiresAt) return 'done'
    const leases = queue.update(now)
    const dead = leases.nextDead(request.deliveriesMax)
    if (dead !== undefined) return this.#ranges.lease(dead, leases, now)
    const outOfTurn = leases.nextUnkeyed() ?? this.#isolated(leases)
    if (outOfTurn !== undefined && !this.#tried.has(outOfTurn.from))
      return this.#redeliver(outOfTurn, leases, now)
    const turns: Turn[] = []
    const countMax = Math.min(request.messagesMax - leased.liveCount, TURNS_MAX)
    for (const turn of queue.rotation.turns(leases.keyed, (lease) => this.#isSkipped(lease))) {
      if (this.#heldKeys?.has(turn.key) === true) continue
      if (turn.lease.state !== 'blocked' && turns.length === 0)
        return this.#redeliver(turn.lease, leases, now)
      if (turn.lease.state !== 'blocked' || turns.push(turn) === countMax) break
    }
    return turns.length > 0 ? this.#leaseFiled(turns, leases, now) : this.#end()
  }

  /** The operation that leases turns reports no deleted messages, so those get a response of their own. */
  canReportDeleted(): boolean {
    return false
  }

  #isSkipped({ from }: Lease): boolean {
    return this.#tried.has(from) || from < this.#parts.leader.projection.logStart
  }

  /** An idle worker may have drained for a last attempt that must run alone, so it receives that out of turn. */
  #isolated(leases: ConsumerLeases): Lease | undefined {
    const { leader, request, leased } = this.#parts
    if (request.hasOthers || leased.count > 0) return undefined
    let count = 0
    for (const lease of leases.keyed.failed()) {
      const attempt = lastAttemptOf(leader.replica, request, availableOf(lease).earlier)
      if (attempt === undefined || ++count > TURNS_MAX) break
      if (attempt === 'alone' && !this.#isSkipped(lease) && this.#queue.rotation.allows(lease.key!))
        return lease
    }
    return undefined
  }

  #redeliver(lease: Lease, leases: ConsumerLeases, now: number): Step {
    const { leased } = this.#parts
    const countBefore = leased.liveCount
    const step = this.#ranges.lease(availableOf(lease), leases, now)
    if (typeof step === 'string') this.#tried.add(lease.from)
    if (leased.liveCount > countBefore && lease.key !== undefined)
      this.#queue.rotation.served(lease.key, leases.keyed)
    return step
  }

  /** Leases as long a prefix of the turns as is in memory and fits into the response. */
  #leaseFiled(turns: readonly Turn[], leases: ConsumerLeases, now: number): Step {
    const { leader, reader, request, leased } = this.#parts
    const runs = runsOf(turns)
    const ranges: MessageRange[] = []
    const batches = new Set<Uint8Array>()
    let bytesLeft = request.bytesMax - leased.bytes
    for (const { from, to, rank } of runs) {
      const bounds = { messagesMax: to - from, bytesMax: bytesLeft, end: to, withProposed: leader.projection }
      const { range, missing } = reader.peek(leader.replica, from, bounds)
      const isOnly = turns.length === 1 && leased.count === 0
      if (missing !== undefined && (isOnly || this.#loadRounds < LOADS.roundsMax))
        return this.#load(runs.slice(ranges.length))
      for (const batch of range?.batches ?? []) {
        if (!batches.has(batch)) bytesLeft -= batch.length
        batches.add(batch)
      }
      if (range?.to === to && (bytesLeft >= 0 || isOnly)) ranges.push(range)
      else if (turns.length === 1) return 'done'
      else return this.#leaseFiled(turns.slice(0, rank > 0 ? rank : turns.length >> 1), leases, now)
    }
    return this.#lease(turns, ranges, leases, now)
  }

  #lease(turns: readonly Turn[], ranges: readonly MessageRange[], leases: ConsumerLeases, now: number): Step {
    const { leased } = this.#parts
    let overdue: number[] | undefined
    for (const range of ranges) {
      const offset = leased.firstOverdue(range)
      if (offset !== undefined) (overdue ??= []).push(offset)
    }
    // Overdue jobs use neither their keys' turns nor their permits.
    if (overdue !== undefined)
      return (
        this.#avoidUndecided(turns, ranges, leases, now) ?? this.#ranges.expire(overdue.sort((a, b) => a - b))
      )
    const countBefore = leased.count
    const gaps = leased.leaseFiled(ranges, now)
    for (const { key, offset } of turns)
      if (!gaps.some(({ from, to }) => from <= offset && offset < to))
        this.#queue.rotation.served(key, leases.keyed)
    if (leased.count > countBefore) return 'continue'
    if (++this.#emptyLeases < EMPTY_LEASES_MAX) return leased.committed().then(() => 'continue')
    leased.hasMore = leased.count === 0
    return 'done'
  }

  /** Returns `undefined` if the expiry of every job is decided. */
  #avoidUndecided(
    turns: readonly Turn[],
    ranges: readonly MessageRange[],
    leases: ConsumerLeases,
    now: number,
  ): Step | undefined {
    const { leader } = this.#parts
    const undecided = new Set(ranges.flatMap((range) => Array.from(undecidedIn(range, leader.replica.clock))))
    const first = turns.findIndex(({ offset }) => undecided.has(offset))
    if (first === -1) return undefined
    if (first > 0) return this.#leaseFiled(turns.slice(0, first), leases, now)
    const firstOffsets = new Map(turns.toReversed().map(({ key, offset }) => [key, offset]))
    const held = [...firstOffsets].filter(([, offset]) => undecided.has(offset))
    for (const [key] of held) (this.#heldKeys ??= new Set()).add(key)
    return this.#ranges.afterUndecided(held.length)
  }

  async #load(runs: readonly Run[]): Promise<'continue'> {
    const { leader, reader, request } = this.#parts
    const loads: Promise<void>[] = []
    this.#loadRounds++
    for (const { from, to } of runs) {
      const bounds = {
        messagesMax: to - from,
        bytesMax: request.bytesMax,
        end: to,
        isWhole: true,
        withProposed: leader.projection,
      }
      const { missing } = reader.peek(leader.replica, from, bounds)
      if (missing !== undefined && loads.push(reader.load(leader.replica, missing)) === LOADS.atOnce) break
    }
    await Promise.all(loads)
    return 'continue'
  }

  #end(): Step {
    const { leader, request, leased } = this.#parts
    if (leased.count > 0 || leased.lastWaits) return 'done'
    leased.hasMore = this.#queue.unfiledCount > 0
    // No message was available once the operations in flight, which this waits for, were committed.
    return leased.hasMore ? 'done' : confirmConsumer(leader, request.consumerId).then(() => 'done')
  }
}

/** Sorted by rank, so that all turns before a run's rank are in earlier runs. */
function runsOf(turns: readonly Turn[]): readonly Run[] {
  const runs: Run[] = []
  const singles = turns.map(({ offset }, rank) => ({ from: offset, to: offset + 1, rank }))
  for (const single of singles.sort((a, b) => a.from - b.from)) {
    const last = runs.at(-1)
    if (last?.to !== single.from) runs.push(single)
    else {
      last.to = single.to
      last.rank = Math.min(last.rank, single.rank)
    }
  }
  return runs.sort((a, b) => a.rank - b.rank)
}
