import type { LeaseResponse, LeaseRequest } from '@sluice/contracts'
import { BrokerError, isAbortedGap, RECORDS_BYTES_MAX } from '@sluice/domain'
import { invariant, processLocal, TurnBudget } from '@sluice/foundation'
import { type Available, type ConsumerLeases, isDead } from '@sluice/partition'
import { undecidedIn } from './batch-deadlines.js'
import type { ConsumerFilters } from './consumer-filters.js'
import { confirmedLeases, confirmEmpty } from './consumer-state.js'
import { defersExpiredJobs } from './expiry-bursts.js'
import { ExpiryPass } from './expiry-pass.js'
import { canExpire, EXPIRED_AT_ONCE, timeUnconfirmed } from './job-expiry.js'
import { dropAbandoned, skipsOfBlock } from './lease-cleanup.js'
import type { FetchFences } from './fetch-fences.js'
import type { MessageReader } from './filtered-reader.js'
import { GAPS_PER_REQUEST, type MessageRange } from './gaps.js'
import type { KeyQueues } from './key-queues.js'
import { KeyRuns } from './key-runs.js'
import { lastAttemptOf } from './last-attempts.js'
import type { Next, Step } from './lease-step.js'
import { LeasedMessages } from './leased-messages.js'
import { deletedUnleased } from './offset-errors.js'
import { PAGES_PER_READ, type PartitionReader } from './partition-reader.js'
import { awaitBlocks, noteBlock } from './pending-blocks.js'
import type { TakeoverFence } from './takeover-fence.js'
import { TurnPass } from './turn-pass.js'
import type { PartitionLeader, PartitionReplica } from '../replica/partition-replica.js'

/** The limits of one read that finds the keys of messages. */
const KEYS_AT_ONCE = 1000
const KEYS_BYTES = 1024 * 1024
/** How many blocked messages a request skips without finding one to lease. It yields after every `KEYS_AT_ONCE`. */
const BLOCKED_MAX = 50_000
/** How often it waits while other requests skip them. It then lets the read manager try other partitions. */
const BLOCK_WAITS_MAX = 4
/**
 * While a consumer has this many messages in flight, its lease requests do not skip a blocked message whose key was
 * leased within the last `RECENT_MS`. That key is probably free soon, and a skipped message costs several times as much
 * to deliver.
 */
const MANY_IN_FLIGHT = 200
const RECENT_MS = 100
/** How often and how long one request waits for such a key. */
const KEY_WAITS = { countMax: 4, eachMs: 25 } as const
/** Dead letters per response. */
const DEAD_MAX = 100
/** The same for expired jobs, whose dead letters are stored in one batch. */
const EXPIRED_MAX = 1000
/** How often one request skips messages whose last attempt must run alone, or whose expiry is undecided. */
const DEFERRED_MAX = 1000
/** Counts the requests that start or continue in one turn of the event loop. A thousand can arrive together, or wait for the same commit. */
export const leaseBudget = processLocal(() => new TurnBudget(48))

interface Run {
  readonly to: number
  readonly keys?: readonly number[]
}

/**
 * Builds the response to one lease request on a partition's leader. Each step chooses messages and proposes their lease
 * to Raft without awaiting in between, so no two requests get the same message. It also leases messages that are not
 * committed yet, because the response waits for the lease, which follows them in the Raft log.
 */
export class LeasePass {
  readonly #leader: PartitionLeader
  readonly #replica: PartitionReplica
  readonly #reader: MessageReader
  readonly #fences: FetchFences
  readonly #takeovers: TakeoverFence
  readonly #request: LeaseRequest
  readonly #leased: LeasedMessages
  readonly #turns: TurnPass | undefined
  #keys: KeyRuns | undefined
  #expiry: ExpiryPass | undefined
  /** The end of the expired jobs that this request has leased. */
  #expiredTo = 0
  #loads = 0
  #gaps = 0
  #deferred = 0
  /** The search continues here. Available messages before it were skipped. */
  #deferredTo = 0
  #hasUndecided = false
  #keyWaits = 0
  #blockWaits = 0
  #blocked = 0
  #blockedAtLastYield = 0

  constructor(
    leader: PartitionLeader,
    parts: {
      readonly reader: PartitionReader
      readonly fences: FetchFences
      readonly takeovers: TakeoverFence
      readonly keyQueues: KeyQueues
      readonly filters: ConsumerFilters
    },
    request: LeaseRequest,
  ) {
    this.#leader = leader
    this.#replica = leader.replica
    this.#reader = (parts.filters.required(leader, request) ?? parts).reader
    this.#fences = parts.fences
    this.#takeovers = parts.takeovers
    this.#request = request
    this.#leased = new LeasedMessages(leader, request)
    const queue = parts.keyQueues.of(leader, request)
    this.#turns =
      queue &&
      new TurnPass({
        leader,
        reader: this.#reader,
        queue,
        request,
        leased: this.#leased,
        redeliver: (messages, leases, now) => this.#lease(messages, leases, now),
        expire: (overdue) => this.#expire(overdue),
        skipUndecided: (count) => this.#afterUndecided(count),
      })
  }

  /** Includes any messages that are due for the dead-letter topic. */
  leaseNext(): Promise<LeaseResponse> {
    return this.#run((leases, now) => this.#step(leases, now))
  }

  /** Leases only messages that are due for the dead-letter topic. */
  leaseDead(): Promise<LeaseResponse> {
    return this.#run((leases, now) => {
      const dead =
        leases.nextDead(this.#request.deliveriesMax) ??
        (defersExpiredJobs(this.#leader) ? undefined : leases.nextExpiredJobs(this.#expiredTo))
      return dead === undefined ? 'done' : this.#lease(dead, leases, now)
    })
  }

  async #run(step: (leases: ConsumerLeases, now: number) => Step): Promise<LeaseResponse> {
    const { consumerId, bytesMax } = this.#request
    const leased = this.#leased
    try {
      this.#checkNotOvertaken()
      for (let next: Step = 'continue'; next === 'continue' && !leased.isFull && leased.bytes < bytesMax;) {
        const now = this.#replica.appendTime
        // The request's own messages are available again, and another step would lease them a second time.
        if (now >= leased.expiresAt) break
        next = step(this.#leader.projection.leases(consumerId, now), now)
        if (typeof next === 'string') continue
        next = await next
        const resuming = next === 'continue' ? leaseBudget().spend(1) : undefined
        if (resuming !== undefined) await resuming
        this.#checkNotOvertaken()
      }
    } finally {
      await leased.committed()
    }
    const response = leased.toResponse()
    // The skipped jobs are still available, so a long poll would repeat an empty request without pause.
    if (
      this.#hasUndecided &&
      leased.count === 0 &&
      response.skipped === 0 &&
      !leased.hasMore &&
      !leased.lastWaits
    )
      throw timeUnconfirmed(this.#replica.info.name)
    return response
  }

  #step(leases: ConsumerLeases, now: number): Step {
    const { consumerId, requestId, order, skipDeleted } = this.#request
    const isFirst = this.#leased.count === 0
    // Once the request holds a lease, a takeover waits for it.
    if (isFirst) this.#takeovers.checkLease(consumerId)
    const dropping = isFirst ? dropAbandoned(this.#leader, consumerId, leases) : undefined
    if (dropping !== undefined) return dropping.then(() => 'continue')
    if (order === 'partition' && leases.isBusy(requestId))
      return isFirst ? this.#leader.barrier().then(() => 'done') : 'done'
    if (this.#turns !== undefined && leases.skipped === 0) return this.#turns.step()
    const next = leases.next(this.#deferredTo)
    // If keys take turns, deleted messages are reported in a response of their own.
    const isEmpty = this.#turns !== undefined || next.from >= this.#leader.projection.stableOffset
    if (isEmpty && this.#deferred > 0) return 'done'
    // Below feature level 5, deleted messages are reported only together with the next delivered messages.
    if (leases.skipped > 0 && (!isEmpty || this.#replica.hasLeaseTable)) {
      if (!skipDeleted) return isFirst ? this.#confirmSkipped() : 'done'
      if (isEmpty) {
        this.#leased.reportSkipped(leases)
        return 'done'
      }
    }
    if (isEmpty)
      return isFirst
        ? confirmEmpty(this.#leader, consumerId).then((is) => (is ? 'done' : 'continue'))
        : 'done'
    if (order !== 'key' || next.earlier !== undefined)
      return this.#lease(this.#preferIsolated(next, leases), leases, now)
    const blocking = awaitBlocks(this.#leader, consumerId)
    if (blocking !== undefined) return this.#afterBlocks(blocking)
    const keys = this.#keysAt(next)
    if (!(keys instanceof KeyRuns)) return keys
    if (keys.keyAt(next.from) === undefined)
      return this.#lease(next, leases, now, { to: keys.runAt(next.from, next.to).to })
    // Below feature level 5, a lease operation holds only one key.
    const room = this.#replica.hasLeaseTable ? this.#request.messagesMax - this.#leased.liveCount : 1
    const free = keys.distinctAt(next.from, next.to, Math.max(room, 1), (key) => leases.hasKey(key))
    return free.to === next.from ? this.#block(next, keys, leases) : this.#lease(next, leases, now, free)
  }

  /**
   * Gives an idle worker an isolated attempt before the redeliveries that precede it. Those may be postponed again and
   * again, and the worker would drain for the isolated attempt each time without reaching it.
   */
  #preferIsolated(first: Available, leases: ConsumerLeases): Available {
    const { hasOthers, order, messagesMax, sharesLast = false } = this.#request
    if (hasOthers || order === 'partition' || this.#leased.count > 0 || !sharesLast) return first
    let next = first
    for (let i = 0; i < messagesMax && next.earlier !== undefined; i++) {
      if (lastAttemptOf(this.#replica, this.#request, next.earlier) === 'alone') return next
      next = leases.next(next.to)
    }
    return first
  }

  /**
   * @param run with per-key ordering: the end offset of the new messages to lease, and their key hashes if they have
   * keys
   */
  #lease({ from, to, earlier }: Available, leases: ConsumerLeases, now: number, run?: Run): Step {
    const { deliveriesMax, messagesMax, hasOthers } = this.#request
    const leased = this.#leased
    const dead = isDead(earlier, deliveriesMax)
    const isAlone = lastAttemptOf(this.#replica, this.#request, earlier) === 'alone'
    const hasExpired = earlier?.hasExpired === true
    // Messages for the dead-letter topic are not sent to the client, so they do not count towards its limit.
    const room = dead
      ? (hasExpired ? EXPIRED_MAX : DEAD_MAX) - leased.deadCount
      : messagesMax - leased.liveCount
    if (room <= 0) return 'done'
    if (isAlone && (leased.liveCount > 0 || hasOthers)) {
      leased.lastWaits = true
      this.#deferredTo = to
      const { defersLast = false, order } = this.#request
      return defersLast && order !== 'partition' && ++this.#deferred < DEFERRED_MAX ? 'continue' : 'done'
    }
    const bounds = {
      messagesMax: Math.min(isAlone ? 1 : room, to - from),
      bytesMax: this.#request.bytesMax - leased.bytes,
      // At the cursor, the limit counts messages rather than offsets, because compaction leaves gaps.
      end: earlier === undefined ? (run?.to ?? leases.nextCancelled) : to,
      withProposed: this.#leader.projection,
    }
    const { range, missing } = this.#reader.peek(this.#replica, from, bounds)
    if (missing !== undefined && this.#loads >= PAGES_PER_READ && range === undefined && leased.count > 0)
      return 'done'
    if (missing !== undefined && (range === undefined || this.#loads < PAGES_PER_READ))
      return this.#load(missing)
    invariant(range !== undefined, 'the next offset to lease is in the partition')
    const overdue = canExpire(earlier, deliveriesMax) ? leased.firstOverdue(range) : undefined
    if (overdue === from)
      return this.#request.order !== 'partition' && undecidedIn(range, this.#replica.clock).has(from)
        ? this.#skipUndecided({ from, to: Math.min(to, bounds.end), earlier }, run?.keys)
        : this.#expire([from])
    if (overdue !== undefined)
      return this.#lease({ from, to: overdue, earlier }, leases, now, { ...run, to: overdue })
    if (leased.count > 0 && leased.bytes + (range.batches[0]?.length ?? 0) > RECORDS_BYTES_MAX) return 'done'
    leased.lease(range, { earlier, now, skipped: leases.skipped, keys: run?.keys })
    if (hasExpired) this.#expiredTo = range.to
    if (range.count === 0) return this.#afterGap(range)
    // Filling a large response to its limit would cut a batch in two, and both parts would have to be re-encoded.
    const isLarge = run === undefined && leased.bytes * 2 > this.#request.bytesMax
    if (earlier === undefined && isLarge) return 'done'
    const blocksPartition =
      dead && !hasExpired && this.#request.order === 'partition' && this.#request.parksDead === true
    return isAlone || blocksPartition ? 'done' : 'continue'
  }

  #expire(overdue: readonly number[]): Step {
    this.#expiry ??= new ExpiryPass(
      { leader: this.#leader, reader: this.#reader, request: this.#request },
      this.#leased,
    )
    return this.#expiry.step(overdue)
  }

  /** Leaves the leading jobs whose expiry is undecided waiting. They still block their keys. */
  #skipUndecided({ from, to: end, earlier }: Available, hashes: Run['keys']): Next {
    const { consumerId } = this.#request
    const bounds = { ...EXPIRED_AT_ONCE, end, isWhole: true, withProposed: this.#leader.projection }
    const { range } = this.#reader.peek(this.#replica, from, bounds)
    const undecided = range && undecidedIn(range, this.#replica.clock)
    let to = from + 1
    while (to < end && undecided?.has(to) === true) to++
    if (earlier === undefined) {
      const keys = hashes?.slice(0, to - from).map((key, i) => ({ key, offsets: [from + i] }))
      const passed = { consumerId, from, to }
      this.#leased.propose(
        keys === undefined ? { kind: 'set-aside', ...passed } : { kind: 'block', ...passed, keys },
      )
      // Raft has rejected the proposal, which the end of the request reports.
      if (this.#leader.proposedLeases(consumerId).cursor < to) return 'done'
    }
    this.#deferredTo = to
    return this.#afterUndecided(1)
  }

  #afterUndecided(count: number): Next {
    this.#hasUndecided = true
    this.#deferred += count
    return this.#deferred < DEFERRED_MAX ? 'continue' : 'done'
  }

  #afterGap({ from, batches, isLongGap = false }: MessageRange): Step {
    // If Raft has rejected the proposal, the next step would find the same gap. The end of the request reports the error.
    if (this.#leader.proposedLeases(this.#request.consumerId).next(from).from === from) return 'done'
    if (!isLongGap && !batches.some(isAbortedGap)) return 'continue'
    // A filter's scan of many messages must not delay the broker's other partitions, so this yields after each.
    if (++this.#gaps < GAPS_PER_REQUEST)
      return isLongGap ? this.#leased.committed().then(() => 'continue') : 'continue'
    this.#leased.hasMore = this.#leased.count === 0
    return 'done'
  }

  /** Moves the cursor past messages that must wait for an earlier message with the same key. */
  #block({ from, to }: Available, keys: KeyRuns, leases: ConsumerLeases): Step {
    const { consumerId, messagesMax } = this.#request
    const leased = this.#leased
    if (leased.liveCount >= messagesMax) return 'done'
    const isFreeSoon =
      leases.counts.leased >= MANY_IN_FLIGHT && leases.wasKeyLeasedWithin(keys.keyAt(from)!, RECENT_MS)
    if (isFreeSoon && leased.count > 0) return 'done'
    if (isFreeSoon && this.#keyWaits++ < KEY_WAITS.countMax)
      return this.#leader.awaitNews(consumerId, KEY_WAITS.eachMs).then(() => 'continue')
    if (this.#blocked - this.#blockedAtLastYield >= KEYS_AT_ONCE) {
      leased.hasMore = leased.count === 0 && this.#blocked >= BLOCKED_MAX
      if (leased.count > 0 || leased.hasMore) return 'done'
      this.#blockedAtLastYield = this.#blocked
      return leased.committed().then(() => 'continue')
    }
    const operation = this.#replica.hasLeaseTable
      ? ({
          kind: 'block',
          consumerId,
          from,
          ...keys.blockedAt(from, to, (key) => leases.hasKey(key)),
        } as const)
      : ({
          kind: 'set-aside',
          consumerId,
          from,
          to: keys.runAt(from, to).to,
          key: keys.keyAt(from)!,
        } as const)
    const gaps = keys.gapsWithin(from, operation.to)
    leased.propose(
      gaps.length === 0 ? operation : { ...operation, ...skipsOfBlock(this.#leader, consumerId, gaps) },
    )
    this.#blocked += operation.to - from
    noteBlock(this.#leader, consumerId, operation.to - from, leased.lastProposal)
    return 'continue'
  }

  #afterBlocks(committed: Promise<void>): Step {
    const leased = this.#leased
    leased.hasMore = leased.count === 0 && ++this.#blockWaits > BLOCK_WAITS_MAX
    if (leased.count > 0 || leased.hasMore) return 'done'
    return committed.then(() => 'continue')
  }

  #keysAt({ from, to }: Available): KeyRuns | Step {
    if (this.#keys?.has(from) === true) return this.#keys
    const bounds = {
      messagesMax: Math.min(to - from, KEYS_AT_ONCE),
      bytesMax: KEYS_BYTES,
      isWhole: true,
      withProposed: this.#leader.projection,
    }
    const { range, missing } = this.#reader.peek(this.#replica, from, bounds)
    if (range === undefined) return this.#load(missing!)
    return (this.#keys = new KeyRuns(range))
  }

  async #load(offset: number): Promise<Next> {
    this.#loads++
    await this.#reader.load(this.#replica, offset)
    return 'continue'
  }

  /** @throws BrokerError OFFSET_OUT_OF_RANGE if committed state confirms that unread messages were deleted */
  async #confirmSkipped(): Promise<Next> {
    const { skipped } = await confirmedLeases(this.#leader, this.#request.consumerId)
    if (skipped > 0) throw deletedUnleased(this.#replica, skipped)
    return 'continue'
  }

  /** @throws BrokerError MANAGER_UNAVAILABLE if a retry has requeued this attempt's messages */
  #checkNotOvertaken(): void {
    const { consumerId, requestId } = this.#request
    this.#fences.pass(this.#replica.info.groupId, this.#request)
    if (this.#leader.projection.countHeldBy(consumerId, requestId) !== this.#leased.count)
      throw new BrokerError(
        'MANAGER_UNAVAILABLE',
        'this consume request was superseded by a retry, which released its leases',
        {
          component: 'read-manager',
          outcome: 'no',
        },
      )
  }
}
