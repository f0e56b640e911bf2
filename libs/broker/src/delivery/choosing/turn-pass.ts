import { availableOf, type ConsumerLeases, type Lease, type Turn } from '@sluice/partition'
import { confirmConsumer } from '../groups/consumer-state.js'
import { FiledPass, LEASED_AT_ONCE } from './filed-pass.js'
import type { KeyQueue } from '../filing/key-queue.js'
import { lastAttemptOf } from '../leasing/last-attempts.js'
import type { PassParts, Step } from './lease-step.js'
import type { RangePass } from './range-pass.js'
import { withheldFor } from './withheld-jobs.js'

/**
 * How often one request waits for new messages to be filed (added to their keys' lists). It then chooses among the keys
 * that are known so far.
 */
const FILINGS_MAX = 16

/** The steps of a lease request whose consumer's keys take turns. */
export class TurnPass extends FiledPass<Turn> {
  readonly #queue: KeyQueue
  /** The offsets of the redeliveries that this request has leased or deferred. */
  readonly #tried = new Set<number>()
  /** The keys that this request skips, because it cannot lease their next job. */
  #heldKeys: Set<number> | undefined
  #filings = 0

  constructor(parts: PassParts, ranges: RangePass, queue: KeyQueue) {
    super(parts, ranges)
    this.#queue = queue
  }

  step(): Step {
    const { leader, request, leased } = this.parts
    const queue = this.#queue
    if (leased.liveCount >= request.messagesMax) return 'done'
    const filed = leased.count === 0 && this.#filings < FILINGS_MAX ? queue.file() : undefined
    if (filed !== undefined && queue.unfiledCount > 0) {
      this.#filings++
      return filed.then(() => 'continue')
    }
    // If `file()` fails, the request still reports that, because its lease, or its confirmation that there is none,
    // comes later in the Raft log and fails too.
    filed?.catch(() => undefined)
    // The clock is read again, because `file()` has advanced the lease index to a later time than this step began with.
    // Returning to an earlier time would make the index reschedule its leases.
    const now = leader.replica.appendTime
    if (now >= leased.expiresAt) return 'done'
    const leases = queue.update(now)
    const dead = leases.nextDead(request.deliveriesMax)
    if (dead !== undefined) return this.ranges.lease(dead, leases, now)
    const outOfTurn = leases.nextUnkeyed() ?? this.#isolated(leases)
    if (outOfTurn !== undefined && !this.#tried.has(outOfTurn.from))
      return this.#redeliver(outOfTurn, leases, now)
    const turns: Turn[] = []
    const countMax = Math.min(request.messagesMax - leased.liveCount, LEASED_AT_ONCE)
    for (const turn of queue.rotation.turns(leases.keyed, (lease) => this.#isSkipped(lease))) {
      if (this.#heldKeys?.has(turn.key) === true) continue
      if (turn.lease.state !== 'blocked' && turns.length === 0)
        return this.#redeliver(turn.lease, leases, now)
      if (turn.lease.state !== 'blocked' || turns.push(turn) === countMax) break
    }
    return turns.length > 0 ? this.leaseFiled(turns, leases, now) : this.#end()
  }

  #isSkipped({ from }: Lease): boolean {
    return this.#tried.has(from) || from < this.parts.leader.projection.logStart
  }

  /**
   * Returns a last attempt that must run alone, if the request is from an idle worker. That worker may have finished
   * all its jobs to make room for the attempt, so it need not wait for the key's turn.
   */
  #isolated(leases: ConsumerLeases): Lease | undefined {
    const { leader, request, leased } = this.parts
    if (request.hasOthers || leased.count > 0) return undefined
    const withheld = withheldFor(leader, request, leases)
    const [job] = withheld === undefined ? [] : leases.within(withheld.from, withheld.to)
    if (job?.key !== undefined && !this.#isSkipped(job) && this.#queue.rotation.allows(job.key)) return job
    let count = 0
    for (const lease of leases.keyed.failed()) {
      const attempt = lastAttemptOf(request, availableOf(lease).earlier)
      if (attempt === undefined || ++count > LEASED_AT_ONCE) break
      if (attempt === 'alone' && !this.#isSkipped(lease) && this.#queue.rotation.allows(lease.key!))
        return lease
    }
    return undefined
  }

  #redeliver(lease: Lease, leases: ConsumerLeases, now: number): Step {
    const { leased } = this.parts
    const countBefore = leased.liveCount
    const step = this.ranges.lease(availableOf(lease), leases, now)
    if (typeof step === 'string') this.#tried.add(lease.from)
    if (leased.liveCount > countBefore && lease.key !== undefined)
      this.#queue.rotation.served(lease.key, leases.keyed)
    return step
  }

  protected override served({ key }: Turn, leases: ConsumerLeases): void {
    this.#queue.rotation.served(key, leases.keyed)
  }

  protected hold(turns: readonly Turn[], offsets: ReadonlySet<number>): number {
    const firstOffsets = new Map(turns.toReversed().map(({ key, offset }) => [key, offset]))
    const held = [...firstOffsets].filter(([, offset]) => offsets.has(offset))
    for (const [key] of held) (this.#heldKeys ??= new Set()).add(key)
    return held.length
  }

  #end(): Step {
    const { leader, request, leased } = this.parts
    if (leased.count > 0 || leased.lastWaits) return 'done'
    leased.hasMore = this.#queue.unfiledCount > 0
    // An empty response first waits for the operations in flight, because it is only correct once they are committed.
    return leased.hasMore ? 'done' : confirmConsumer(leader, request.consumerId).then(() => 'done')
  }
}
