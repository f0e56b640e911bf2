import type { LeaseResponse, LeaseRequest } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { invariant, processLocal, TurnBudget } from '@sluice/foundation'
import type { ConsumerLeases } from '@sluice/partition'
import type { ConsumerFilters } from '../filters/consumer-filters.js'
import { confirmedLeases } from '../groups/consumer-state.js'
import { defersExpiredJobs } from '../leasing/expiry-bursts.js'
import { timeUnconfirmed } from '../leasing/job-expiry.js'
import { dropAbandoned } from '../leasing/lease-cleanup.js'
import type { FetchFences } from '../groups/fetch-fences.js'
import { KeyPass } from './key-pass.js'
import type { KeyQueues } from '../filing/key-queues.js'
import type { Next, OrderPass, PassParts, Step } from './lease-step.js'
import { LeasedMessages } from '../leasing/leased-messages.js'
import { deletedUnleased } from '../offset-errors.js'
import { OffsetPass } from './offset-pass.js'
import type { PartitionReader } from '../reading/partition-reader.js'
import { type FilingParts, PriorityFiling } from '../filing/priority-filing.js'
import { hasPriorities, PriorityPass } from './priority-pass.js'
import { RangePass } from './range-pass.js'
import type { TakeoverFence } from '../groups/takeover-fence.js'
import { TurnPass } from './turn-pass.js'
import type { PartitionLeader } from '../../replica/partition-replica.js'

/**
 * Limits the lease requests that start or continue in one turn of the event loop. A thousand can arrive together, or wait
 * for the same commit.
 */
export const leaseBudget = processLocal(() => new TurnBudget(48))

/**
 * Builds the response to one lease request on a partition's leader. Each step chooses messages and proposes their lease
 * to Raft without awaiting in between, so no two requests get the same message. It also leases messages that are not
 * committed yet, because the response waits for the lease, which follows them in the Raft log.
 *
 * It repeats steps until one returns `done` or the response is full. A step that has to wait, as for a page from the
 * database, returns a promise, and the next one chooses again. Each step first checks for a takeover, ends the expired
 * leases of deleted or cancelled messages, stops if an unfinished message blocks the partition in partition order, and
 * reports deleted messages. An `OrderPass` then chooses the messages:
 *
 * - `OffsetPass` takes the oldest in the orders `any` and `partition`, so redeliveries come first.
 * - `KeyPass` leases the new messages whose keys are free, and moves the cursor past the others, which become `blocked`.
 * - `TurnPass` lets keys take turns, in fair order, and in key order with a rate limit per key (ADR 37).
 * - `PriorityPass` takes the most urgent jobs in the order `any`, while any have a priority.
 *
 * `chooseOrder()` picks one of the first three for each request. `#step()` swaps in `PriorityPass`, because a priority
 * can appear during a request. Each class counts its own work against a limit. A request that reaches such a limit
 * without finding a message sets `hasMore`, and the read manager repeats it.
 */
export class LeasePass {
  readonly #parts: PassParts
  readonly #fences: FetchFences
  readonly #takeovers: TakeoverFence
  readonly #ranges: RangePass
  readonly #filingParts: FilingParts
  #order: OrderPass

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
    const reader = (parts.filters.required(leader, request) ?? parts).reader
    this.#parts = { leader, reader, request, leased: new LeasedMessages(leader, request) }
    this.#filingParts = parts
    this.#fences = parts.fences
    this.#takeovers = parts.takeovers
    this.#ranges = new RangePass(this.#parts)
    this.#order = chooseOrder(this.#parts, this.#ranges, parts.keyQueues)
  }

  /**
   * Leases the consumer's next messages, including any that are due for the dead-letter topic.
   * @param onChosen called with the response's size before the commit, and synchronously if no step has to wait
   */
  leaseNext(onChosen?: (sizeBytes: number) => void): Promise<LeaseResponse> {
    return this.#run('next', onChosen)
  }

  /** Leases only messages that are due for the dead-letter topic. */
  leaseDead(): Promise<LeaseResponse> {
    return this.#run('dead')
  }

  async #run(wanted: 'next' | 'dead', onChosen?: (sizeBytes: number) => void): Promise<LeaseResponse> {
    const { leader, request, leased } = this.#parts
    const { consumerId, bytesMax } = request
    try {
      this.#checkNotOvertaken()
      for (let next: Step = 'continue'; next === 'continue' && !leased.isFull && leased.bytes < bytesMax;) {
        const now = leader.replica.appendTime
        // Once the request's first lease has expired, another step would lease the same messages again.
        if (now >= leased.expiresAt) break
        const leases = leader.projection.leases(consumerId, now)
        next = wanted === 'next' ? this.#step(leases, now) : this.#stepDead(leases, now)
        if (typeof next === 'string') continue
        next = await next
        const resuming = next === 'continue' ? leaseBudget().spend(1) : undefined
        if (resuming !== undefined) await resuming
        this.#checkNotOvertaken()
      }
      onChosen?.(leased.bytes)
    } finally {
      await leased.committed()
    }
    invariant(
      leased.liveCount <= request.messagesMax,
      'a response has at most the requested number of messages',
    )
    invariant(!leased.hasMore || leased.count === 0, 'only an empty response reports an unfinished search')
    const response = leased.toResponse()
    // A request that has only skipped jobs because the cluster time is unconfirmed fails. Those jobs are still
    // available, so after an empty response a long poll would repeat the request without pause.
    if (
      this.#ranges.hasUndecided &&
      leased.count === 0 &&
      response.skipped === 0 &&
      !leased.hasMore &&
      !leased.lastWaits
    )
      throw timeUnconfirmed(leader.replica.info.name)
    return response
  }

  #step(leases: ConsumerLeases, now: number): Step {
    const { leader, request, leased } = this.#parts
    const { consumerId, requestId, order } = request
    const isFirst = leased.count === 0
    // Only the first lease checks whether another group is taking over the jobs, because a takeover waits for a request
    // that holds a lease.
    if (isFirst) this.#takeovers.checkLease(consumerId)
    const dropping = isFirst ? dropAbandoned(leader, consumerId, leases) : undefined
    if (dropping !== undefined) return dropping.then(() => 'continue')
    if (order === 'partition' && leases.isBusy(requestId))
      return isFirst ? leader.barrier().then(() => 'done') : 'done'
    // The first priority can arrive while the request waits for a read.
    if (hasPriorities(this.#parts, leases) && this.#order instanceof OffsetPass)
      this.#order = new PriorityPass(
        this.#parts,
        this.#ranges,
        new PriorityFiling(leader, this.#filingParts, consumerId),
      )
    return this.#reportDeleted(leases) ?? this.#order.step(leases, now)
  }

  #stepDead(leases: ConsumerLeases, now: number): Step {
    const { leader, request } = this.#parts
    const dead =
      leases.nextDead(request.deliveriesMax) ??
      (defersExpiredJobs(leader) ? undefined : leases.nextExpiredJobs(this.#ranges.expiredTo))
    return dead === undefined ? 'done' : this.#ranges.lease(dead, leases, now)
  }

  /**
   * Takes the step that reports deleted messages. Returns `undefined` if retention has deleted no unfinished message, or
   * if the next lease reports them.
   */
  #reportDeleted(leases: ConsumerLeases): Step | undefined {
    if (leases.skipped === 0) return undefined
    const { request, leased } = this.#parts
    const isSeparate = !this.#order.canReportDeleted(leases)
    if (isSeparate && this.#ranges.hasDeferred) return this.#ranges.end()
    if (!request.skipDeleted) return leased.count === 0 ? this.#confirmSkipped() : 'done'
    if (!isSeparate) return undefined
    leased.reportSkipped(leases)
    return 'done'
  }

  /**
   * Checks a suspected deletion of unread messages against committed state.
   * @throws BrokerError OFFSET_OUT_OF_RANGE if committed state confirms that unread messages were deleted
   */
  async #confirmSkipped(): Promise<Next> {
    const { leader, request } = this.#parts
    const { skipped } = await confirmedLeases(leader, request.consumerId)
    if (skipped > 0) throw deletedUnleased(leader.replica, skipped)
    return 'continue'
  }

  /**
   * Checks that this attempt of the request still holds all that it has leased.
   * @throws BrokerError MANAGER_UNAVAILABLE if a retry has requeued this attempt's messages
   */
  #checkNotOvertaken(): void {
    const { leader, request, leased } = this.#parts
    const { consumerId, requestId } = request
    this.#fences.pass(leader.replica.info.groupId, request)
    if (leader.projection.countHeldBy(consumerId, requestId) !== leased.count)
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

function chooseOrder(parts: PassParts, ranges: RangePass, keyQueues: KeyQueues): OrderPass {
  const queue = keyQueues.of(parts.leader, parts.request)
  if (queue !== undefined) return new TurnPass(parts, ranges, queue)
  return parts.request.order === 'key' ? new KeyPass(parts, ranges) : new OffsetPass(parts, ranges)
}
