import { isAbortedGap, RECORDS_BYTES_MAX } from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import {
  type Available,
  type ConsumerLeases,
  type DeliveryHistory,
  isDead,
  type LimitedRange,
} from '@sluice/partition'
import { undecidedIn } from '../reading/batch-deadlines.js'
import { confirmEmpty } from '../groups/consumer-state.js'
import { ExpiryPass } from './expiry-pass.js'
import { FragileJobs } from './fragile-jobs.js'
import { GAPS_PER_REQUEST, type MessageRange } from '../reading/gaps.js'
import { canExpire, EXPIRED_AT_ONCE } from '../leasing/job-expiry.js'
import { isFragile, lastAttemptOf } from '../leasing/last-attempts.js'
import type { Next, PassParts, Step } from './lease-step.js'
import { PAGES_PER_READ } from '../reading/partition-reader.js'
import { isScattered, type PriorityReadAhead } from './priority-read-ahead.js'
import { noteWithheld } from './withheld-jobs.js'

/** Dead letters per response. */
const DEAD_MAX = 100
/** Expired jobs per response. Their dead letters are stored in one batch. */
const EXPIRED_MAX = 1000
/**
 * How often one request skips messages that must run alone, or that can neither start nor expire until the cluster time
 * is confirmed.
 */
const DEFERRED_MAX = 1000
/**
 * How much one request reads to find fragile jobs (those that one expired lease would fail). The leader remembers them,
 * so the next request continues after them.
 */
const FRAGILE_BYTES_MAX = 8 * 1024 * 1024

interface Run {
  readonly to: number
  readonly keys?: readonly number[]
  /** The delivery limit of the run's jobs, which have no lease that records it yet. */
  readonly ownLimit?: number | undefined
}

/**
 * The steps of a lease request that lease the consecutive messages which its order has chosen. They apply the rules that
 * all orders share: the response's limits, last attempts, dead letters, deadlines and gaps.
 */
export class RangePass {
  /** The reader of short ranges while jobs have priorities, because those ranges then jump through the log. */
  readAhead: PriorityReadAhead | undefined
  readonly #parts: PassParts
  #expiry: ExpiryPass | undefined
  #expiredTo = 0
  #loads = 0
  #gaps = 0
  #deferred = 0
  #deferredTo = 0
  #fragileBytes = 0
  #hasUndecided = false

  constructor(parts: PassParts) {
    this.#parts = parts
  }

  /** The offset after the last expired job that this request has leased for the move to the dead-letter topic. */
  get expiredTo(): number {
    return this.#expiredTo
  }

  /** The offset at which a search in offset order continues. The request has skipped the available messages before it. */
  get deferredTo(): number {
    return this.#deferredTo
  }

  get hasDeferred(): boolean {
    return this.#deferred > 0
  }

  get deferredCount(): number {
    return this.#deferred
  }

  /** True if the request has skipped a job that can neither start nor expire until the cluster time is confirmed. */
  get hasUndecided(): boolean {
    return this.#hasUndecided
  }

  /**
   * Leases a prefix of the messages, or else loads, defers or expires the first ones.
   * @param run with per-key ordering: the end offset of the new messages to lease, and their key hashes if they have
   * keys
   */
  lease({ from, to, earlier }: Available, leases: ConsumerLeases, now: number, run?: Run): Step {
    const { leader, reader, request, leased } = this.#parts
    const { deliveriesMax, messagesMax, order } = request
    const dead = isDead(earlier, deliveriesMax)
    const ownLimit = run?.ownLimit ?? earlier?.deliveriesMax
    const isAlone = lastAttemptOf(request, earlier, ownLimit) === 'alone'
    const hasExpired = earlier?.hasExpired === true
    // Messages for the dead-letter topic are not sent to the client, so they do not count towards its limit.
    const room = dead
      ? (hasExpired ? EXPIRED_MAX : DEAD_MAX) - leased.deadCount
      : messagesMax - leased.liveCount
    if (room <= 0) return 'done'
    if (isAlone && this.#isBusy) return this.#withhold({ from, to, earlier }, ownLimit, run?.keys)
    const known = this.#knownRun({ from, to: Math.min(to, run?.to ?? to), earlier })
    if (known !== undefined) return this.#withhold({ from, to: known.to, earlier }, known.ownLimit, run?.keys)
    const bounds = {
      messagesMax: Math.min(isAlone ? 1 : room, to - from),
      bytesMax: request.bytesMax - leased.bytes,
      // At the cursor, the limit counts messages rather than offsets, because compaction leaves gaps.
      end: earlier === undefined ? (run?.to ?? leases.nextCancelled) : to,
      withProposed: leader.projection,
    }
    const readAhead = isScattered({ from, to, earlier }) ? this.readAhead : undefined
    const { range, missing } =
      readAhead?.peekPrefix(from, bounds) ?? reader.peek(leader.replica, from, bounds)
    if (missing !== undefined && this.#loads >= PAGES_PER_READ && range === undefined && leased.count > 0)
      return 'done'
    if (missing !== undefined && (range === undefined || this.#loads < PAGES_PER_READ))
      return readAhead === undefined ? this.load(missing) : this.#after(readAhead.loadPrefix(from, missing))
    invariant(range !== undefined, 'the next offset to lease is in the partition')
    invariant(range.to <= bounds.end, 'a lease ends within the chosen messages')
    const overdue = canExpire(earlier, deliveriesMax) ? leased.firstOverdue(range) : undefined
    if (overdue === from)
      return order !== 'partition' && undecidedIn(range, leader.replica.clock).has(from)
        ? this.#skipUndecided({ from, to: Math.min(to, bounds.end), earlier }, run?.keys)
        : this.expire([from])
    if (overdue !== undefined)
      return this.lease({ from, to: overdue, earlier }, leases, now, { ...run, to: overdue })
    const fragile = isAlone ? undefined : this.fragileIn(range, earlier)?.[0]
    if (fragile !== undefined) {
      const first = fragile.from === from ? { to: fragile.to, ownLimit: 1 } : { to: fragile.from }
      return this.lease({ from, to: first.to, earlier }, leases, now, { ...run, ...first })
    }
    if (leased.count > 0 && leased.bytes + (range.batches[0]?.length ?? 0) > RECORDS_BYTES_MAX) return 'done'
    leased.lease(range, { earlier, now, skipped: leases.skipped, keys: run?.keys })
    readAhead?.leased(range)
    if (hasExpired) this.#expiredTo = range.to
    if (range.count === 0) return this.#afterGap(range)
    // Filling a large response to its limit would cut a batch in two, and both parts would have to be re-encoded.
    const isLarge = run === undefined && leased.bytes * 2 > request.bytesMax
    if (earlier === undefined && isLarge) return 'done'
    const blocksPartition = dead && !hasExpired && order === 'partition' && request.parksDead === true
    return isAlone || blocksPartition ? 'done' : 'continue'
  }

  /** Returns the jobs of a range that the request can receive only alone, and remembers them for later requests. */
  fragileIn(range: MessageRange, earlier?: DeliveryHistory): readonly LimitedRange[] | undefined {
    const { leader, request, leased } = this.#parts
    const fragile = leased.fragileIn(range, earlier)
    if (fragile !== undefined && FragileJobs.of(leader, request.consumerId).note(range, fragile))
      this.#fragileBytes += range.uncutBytes ?? range.batches.reduce((sum, { length }) => sum + length, 0)
    return fragile
  }

  /**
   * The remembered jobs that must run alone, which the request can skip without reading them. It is `undefined` for an
   * idle worker, which skips none.
   */
  get knownFragile(): FragileJobs | undefined {
    const { leader, request } = this.#parts
    return this.#isBusy ? FragileJobs.find(leader, request.consumerId) : undefined
  }

  /** Ends a request that finds no further message. An empty response is first confirmed against committed state. */
  end(): Step {
    const { leader, request, leased } = this.#parts
    if (leased.count > 0 || this.hasDeferred) return 'done'
    return confirmEmpty(leader, request.consumerId).then((isEmpty) => (isEmpty ? 'done' : 'continue'))
  }

  /**
   * Takes the step that expires overdue jobs.
   * @param overdue the offsets of overdue jobs, in ascending order
   */
  expire(overdue: readonly number[]): Step {
    this.#expiry ??= new ExpiryPass(this.#parts)
    return this.#expiry.step(overdue)
  }

  /**
   * Counts the ranges or keys that were skipped because the unconfirmed cluster time leaves open whether a job has
   * expired. It ends the request at `DEFERRED_MAX`.
   */
  afterUndecided(count: number): Next {
    this.#hasUndecided = true
    this.#deferred += count
    return this.#deferred < DEFERRED_MAX ? 'continue' : 'done'
  }

  load(offset: number): Promise<Next> {
    const { leader, reader } = this.#parts
    return this.#after(reader.load(leader.replica, offset))
  }

  async #after(load: Promise<void>): Promise<Next> {
    this.#loads++
    await load
    return 'continue'
  }

  get #isBusy(): boolean {
    return this.#parts.leased.liveCount > 0 || this.#parts.request.hasOthers
  }

  /** Returns the leading jobs that are in `knownFragile`, with the delivery limit of the first. */
  #knownRun({ from, to: end, earlier }: Available): Run | undefined {
    const { request } = this.#parts
    const known = this.knownFragile
    const first = known?.at(from, request, earlier)
    if (first === undefined) return undefined
    let to = from + 1
    while (to < end && known!.at(to, request, earlier) !== undefined) to++
    return { to, ownLimit: first.ownLimit }
  }

  /** Skips the jobs at the start of the range that can neither start nor expire until the cluster time is confirmed. */
  #skipUndecided({ from, to: end, earlier }: Available, hashes: Run['keys']): Next {
    const { leader, reader } = this.#parts
    const bounds = { ...EXPIRED_AT_ONCE, end, isWhole: true, withProposed: leader.projection }
    const { range } = reader.peek(leader.replica, from, bounds)
    const undecided = range && undecidedIn(range, leader.replica.clock)
    let to = from + 1
    while (to < end && undecided?.has(to) === true) to++
    if (earlier === undefined && !this.#setAside(from, to, hashes)) return 'done'
    this.#deferredTo = to
    return this.afterUndecided(1)
  }

  /**
   * Leaves jobs that must run alone to an idle worker. The request continues with later jobs only if it has
   * `defersLast`, and never in partition order.
   */
  #withhold({ from, to, earlier }: Available, ownLimit: number | undefined, hashes: Run['keys']): Next {
    const { leader, request, leased } = this.#parts
    const { consumerId, defersLast = false, order, stallsMax } = request
    if (!leased.lastWaits) noteWithheld(leader, consumerId, { offset: from, ownLimit })
    leased.lastWaits = true
    const areFragile = isFragile(request, earlier, ownLimit)
    leased.avoidsPrefetch ||= areFragile
    // With `maxStalls: 0`, every later job is fragile too.
    if (!defersLast || order === 'partition' || (areFragile && stallsMax === 0)) return 'done'
    if (earlier === undefined && !this.#setAside(from, to, hashes)) return 'done'
    this.#deferredTo = to
    // Each fragile job counts, because the leader must remember all that a request skips.
    this.#deferred += areFragile ? to - from : 1
    if (this.#deferred >= DEFERRED_MAX) return 'done'
    if (this.#fragileBytes < FRAGILE_BYTES_MAX) return 'continue'
    leased.hasMore = leased.count === 0
    return 'done'
  }

  /**
   * Moves the cursor past new jobs, which stay available, and still block their keys.
   * @returns false if Raft has rejected the proposal, which the end of the request reports
   */
  #setAside(from: number, to: number, hashes: Run['keys']): boolean {
    const { leader, request, leased } = this.#parts
    const { consumerId } = request
    const keys = hashes?.slice(0, to - from).map((key, i) => ({ key, offsets: [from + i] }))
    const passed = { consumerId, from, to }
    leased.propose(keys === undefined ? { kind: 'set-aside', ...passed } : { kind: 'block', ...passed, keys })
    return leader.proposedLeases(consumerId).cursor >= to
  }

  #afterGap({ from, batches, isLongGap = false }: MessageRange): Step {
    const { leader, request, leased } = this.#parts
    // If Raft has rejected the proposal, the next step would find the same gap. The end of the request reports the error.
    if (leader.proposedLeases(request.consumerId).next(from).from === from) return 'done'
    if (!isLongGap && !batches.some(isAbortedGap)) return 'continue'
    // A filter's scan of many messages must not delay the broker's other partitions, so the request yields after each
    // long gap.
    if (++this.#gaps < GAPS_PER_REQUEST)
      return isLongGap ? leased.committed().then(() => 'continue') : 'continue'
    leased.hasMore = leased.count === 0
    return 'done'
  }
}
