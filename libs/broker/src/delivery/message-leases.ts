import type {
  AwaitLeaseCall,
  HeldRange,
  HeldRequest,
  IsEmptyRequest,
  IsEmptyResponse,
  LeaseCounts,
  LeasedRange,
  LeaseRequest,
  LeaseResponse,
  NackExpiringRequest,
  Settlement,
  SettleRequest,
  SettleResponse,
} from '@sluice/contracts'
import { BrokerError, JOB_PROGRESS_BYTES_MAX } from '@sluice/domain'
import { type Clock, toFullSecond } from '@sluice/foundation'
import { CONSUMER_LEASE_BYTES_MAX, LEASE_MS_MAX, type LoggedSettlement } from '@sluice/partition'
import type { ConsumerFilters } from './filters/consumer-filters.js'
import { confirmConsumer, confirmEmpty } from './groups/consumer-state.js'
import { requeueEarlier } from './leasing/lease-cleanup.js'
import type { FetchFences } from './groups/fetch-fences.js'
import type { KeyQueues } from './filing/key-queues.js'
import { expireOverdue, findLateRetries } from './acks/late-retries.js'
import { LeasePass } from './choosing/lease-pass.js'
import { awaitOutcomeRoom } from './acks/outcome-room.js'
import { isLeasable } from './filters/partition-filter.js'
import type { PartitionReader } from './reading/partition-reader.js'
import { acknowledge, type AckRules } from './acks/job-acks.js'
import { withoutRanges } from './acks/leased-ranges.js'
import { settleUnlessRejected } from './acks/rejected-jobs.js'
import type { TakeoverFence } from './groups/takeover-fence.js'
import { abortedTailOf } from '../replica/aborted-batches.js'
import type { PartitionLeader } from '../replica/partition-replica.js'

/** How long a waiting consumer's partition sleeps before it checks again, if nothing wakes it. */
export const SLEEP_MS = 5000

export interface LeaseParts {
  readonly reader: PartitionReader
  readonly fences: FetchFences
  readonly takeovers: TakeoverFence
  readonly keyQueues: KeyQueues
  readonly filters: ConsumerFilters
  readonly clock: Clock
}

type Unsettled = Readonly<Record<keyof SettleResponse, readonly LeasedRange[]>>
type Extension = SettleRequest & { readonly settlement: { readonly kind: 'extend' } }

const UNPARKED_AT_ONCE = 10_000
/**
 * The size of a consumer's leases beyond which a nack stores no stack trace, so that stacks never keep new messages from
 * being delivered.
 */
const STACKS_UNTIL_BYTES = CONSUMER_LEASE_BYTES_MAX / 4
export const NOTHING: LeaseResponse = { parts: [], skipped: 0, lastWaits: false, batches: [] }

/**
 * Serves consumers with per-message acknowledgement on a partition's leader. Lease expiry uses the clock that
 * timestamps the partition's appends, which never runs backwards.
 */
export class MessageLeases {
  readonly #leader: PartitionLeader
  readonly #parts: LeaseParts

  constructor(leader: PartitionLeader, parts: LeaseParts) {
    this.#leader = leader
    this.#parts = parts
  }

  /**
   * Leases a consumer's next messages, after requeuing what an earlier attempt of the request received.
   * @param onChosen see `LeasePass.leaseNext`
   * @throws BrokerError OFFSET_OUT_OF_RANGE; MANAGER_UNAVAILABLE if a retry has superseded the request
   */
  async lease(request: LeaseRequest, onChosen?: (sizeBytes: number) => void): Promise<LeaseResponse> {
    this.#parts.fences.pass(this.#leader.replica.info.groupId, request)
    const requeueing = requeueEarlier(this.#leader, request)
    if (requeueing !== undefined) await requeueing
    const room = request.lookupOnly ? undefined : awaitOutcomeRoom(this.#leader, request.consumerId, 'lease')
    if (room !== undefined) await room
    const confirming = request.lookupOnly ? undefined : this.#parts.takeovers.confirm(this.#leader)
    if (confirming !== undefined) await confirming
    const refreshing = request.lookupOnly ? undefined : this.#parts.filters.refresh(request)
    if (refreshing !== undefined) await refreshing
    if (!request.lookupOnly) return new LeasePass(this.#leader, this.#parts, request).leaseNext(onChosen)
    await this.#leader.barrier()
    return NOTHING
  }

  /** Leases messages for the move to the dead-letter topic. */
  async leaseDead(request: LeaseRequest): Promise<LeaseResponse> {
    await requeueEarlier(this.#leader, request)
    return new LeasePass(this.#leader, this.#parts, request).leaseDead()
  }

  /**
   * Acknowledges up to `UNPARKED_AT_ONCE` ranges of parked messages, which are dead-lettered but still block their key
   * or partition. Call it once the consumer's settings no longer make failed jobs block.
   */
  async unpark(consumerId: number): Promise<void> {
    const messages = this.#leader.proposedLeases(consumerId).parked().slice(0, UNPARKED_AT_ONCE)
    if (messages.length > 0) await acknowledge(this.#leader, this.#parts.reader, { consumerId, messages })
  }

  /** Reports `isEmpty` if `lease` would neither return messages nor report deleted ones. */
  async isEmpty({ consumerId }: Pick<IsEmptyRequest, 'consumerId'>): Promise<IsEmptyResponse> {
    const leader = this.#leader
    const hasTurn = this.#parts.keyQueues.of(leader, { consumerId })?.hasLeasable()
    const leases = leader.proposedLeases(consumerId)
    const hasNews =
      (hasTurn ?? leases.next().from < leader.replica.stableOffset) ||
      leases.skipped > 0 ||
      leases.abandoned().length > 0
    if (hasNews) return { isEmpty: false, end: leader.replica.stableOffset }
    if (hasTurn === undefined)
      return { isEmpty: await confirmEmpty(leader, consumerId), end: leader.replica.stableOffset }
    await confirmConsumer(leader, consumerId)
    return { isEmpty: true, end: leader.replica.stableOffset }
  }

  /**
   * Applies an ack, a nack or another settlement. Returns as `rejected` the messages that are no longer leased to the
   * given requests. A message that is already finished counts as rejected only for an extension.
   */
  settle(request: SettleRequest, rules?: AckRules): Promise<Unsettled> {
    const { consumerId, settlement } = request
    return this.#fenced(request, async (messages) => {
      if (settlement.kind !== 'acknowledge')
        return this.#update(consumerId, messages, this.#toOperation(settlement))
      const ack = { consumerId, messages, ...settlement }
      const { rejected = [], finished = [] } = await acknowledge(this.#leader, this.#parts.reader, ack, rules)
      return { rejected, finished }
    })
  }

  /**
   * Nacks jobs that have a deadline, and keeps the stack trace for their dead letters. A job whose retry would be too
   * late backs off only until just after its deadline.
   *
   * Only the nack of a job with a deadline stores its stack, and only while the group's leases are below
   * `STACKS_UNTIL_BYTES`. The `expire` operation moves the error to `lastError`. If the deadline has passed, `expire`
   * is proposed right after the nack, which is then confirmed like any other nack that fails its job.
   */
  async nackExpiring(
    request: NackExpiringRequest,
  ): Promise<Unsettled & { readonly late: readonly number[] }> {
    const { consumerId, error, stack } = request
    const keepsStack =
      stack !== '' && this.#leader.proposedLeases(consumerId).counts.bytes < STACKS_UNTIL_BYTES
    const nack = { kind: 'nack', error, ...(keepsStack && { stack }) } as const
    let late: readonly number[] = []
    const unsettled = await this.#fenced(request, async (messages) => {
      const admitted = { ...request, messages }
      const retries = findLateRetries(this.#leader, admitted)
      late = retries.late
      const nacking = [...retries.backoffs].map(([ms, ranges]) =>
        this.#update(consumerId, ranges, { ...nack, until: this.#after(ms) }),
      )
      const expiring = expireOverdue(this.#leader, admitted, retries.overdue)
      const [nacked] = await Promise.all([Promise.all(nacking), expiring])
      return {
        rejected: nacked.flatMap(({ rejected }) => rejected),
        finished: nacked.flatMap(({ finished }) => finished),
      }
    })
    return { ...unsettled, late }
  }

  /** Extends leases, including those of cancelled jobs, whose handlers may still be running. */
  async extend({
    consumerId,
    settlement,
    messages,
  }: Extension): Promise<Record<'rejected' | 'cancelled', readonly LeasedRange[]>> {
    const { replica } = this.#leader
    const operation = { ...this.#toOperation(settlement), at: replica.appendTime }
    const { rejected } = await this.#fenced({ consumerId, messages }, (admitted) =>
      this.#update(consumerId, admitted, operation),
    )
    const leases = replica.consumers.leases(consumerId)
    const cancelled: LeasedRange[] = []
    for (const { requestId, from, to } of messages)
      for (const lease of leases.within(from, to))
        if (lease.state === 'leased' && lease.requestId === requestId && lease.cancellation !== undefined)
          cancelled.push({ requestId, from: lease.from, to: lease.to })
    return { rejected, cancelled }
  }

  async counts(consumerId: number): Promise<LeaseCounts> {
    const { replica } = this.#leader
    const backlog = this.#parts.filters.of(this.#leader, consumerId)?.backlog
    if (backlog !== undefined) await backlog.scan()
    await confirmConsumer(this.#leader, consumerId)
    backlog?.step()
    const skipped = backlog?.skipped()
    const { counts, cursor, lastAcked, cancelledAheadCount } = replica.consumers.leases(consumerId)
    const { untried, leased, blocked, parked, 'backing-off': backingOff } = counts
    const ahead =
      Math.max(abortedTailOf(replica).from - cursor, 0) - cancelledAheadCount - (skipped?.count ?? 0)
    return {
      undelivered: untried + ahead,
      leased,
      backingOff,
      blocked,
      parked,
      ...(lastAcked && { lastAcked }),
      ...(skipped && {
        filtered: {
          lag: replica.consumers.countUnread(consumerId) - skipped.count,
          isExact: skipped.isComplete,
        },
      }),
    }
  }

  /** Resolves with true as soon as the consumer can lease a message, or with false after `waitMs`. */
  async awaitFree({ consumerId, waitMs, isOrdered }: AwaitLeaseCall): Promise<boolean> {
    const { clock } = this.#parts
    const deadline = clock.monotonic() + waitMs
    for (;;) {
      const queue = this.#parts.keyQueues.of(this.#leader, { consumerId })
      const leases = this.#leader.replica.consumers.leases(consumerId)
      if (leases.abandoned().length > 0) return true
      const filter = this.#parts.filters.of(this.#leader, consumerId)
      if (
        queue?.hasLeasable() ??
        (!(isOrdered && leases.isBusy()) &&
          isLeasable(leases.next(), this.#leader.replica.stableOffset, filter))
      )
        return true
      const leftMs = deadline - clock.monotonic()
      if (leftMs <= 0) return false
      const expiresInMs =
        Math.min(leases.nextExpiry() ?? Infinity, queue?.wakeAt ?? Infinity) - this.#leader.replica.appendTime
      const waitMs = Math.min(leftMs, Math.max(expiresInMs, 1), toFullSecond(SLEEP_MS))
      await this.#leader.awaitNews(consumerId, waitMs)
    }
  }

  /**
   * Returns the messages that are leased to the requests. It first waits up to `waitMs`, until none or fewer than
   * `whileCount` of them are leased, or one of their leases expires.
   */
  async held({ consumerId, requestIds, whileCount, waitMs }: HeldRequest): Promise<readonly HeldRange[]> {
    const { clock } = this.#parts
    const deadline = clock.monotonic() + waitMs
    for (;;) {
      this.#leader.checkCurrent()
      const held = this.#leader.replica.consumers.leases(consumerId).heldBy(requestIds)
      let count = 0
      let nextEndMs = Infinity
      for (const { from, to, leftMs } of held) {
        count += to - from
        nextEndMs = Math.min(nextEndMs, leftMs)
      }
      const leftMs = deadline - clock.monotonic()
      if (count === 0 || count < whileCount || nextEndMs === 0 || leftMs <= 0) return held
      await this.#leader.awaitNews(consumerId, Math.min(leftMs, nextEndMs))
    }
  }

  /**
   * Calls `settle` for the messages, but rejects the expired leases of a group that another takes over, because their
   * jobs may have been copied.
   */
  #fenced(
    { consumerId, messages }: Omit<SettleRequest, 'settlement'>,
    settle: (admitted: readonly LeasedRange[]) => Promise<Unsettled>,
  ): Promise<Unsettled> {
    const [leader, { takeovers }] = [this.#leader, this.#parts]
    if (!takeovers.mayBeReplaced(leader, consumerId)) return settle(messages)
    const expired = leader.proposedLeases(consumerId).expiredAmong(messages)
    if (expired.length === 0) return settle(messages)
    const confirming = takeovers.confirm(leader)
    if (confirming !== undefined) return confirming.then(() => this.#fenced({ consumerId, messages }, settle))
    if (!takeovers.mayBeReplaced(leader, consumerId)) return settle(messages)
    return settle(withoutRanges(messages, expired)).then(({ rejected, finished }) => ({
      rejected: [...rejected, ...expired],
      finished,
    }))
  }

  async #update(
    consumerId: number,
    messages: readonly LeasedRange[],
    settlement: LoggedSettlement,
  ): Promise<Unsettled> {
    const queue =
      settlement.kind === 'extend' ? this.#parts.keyQueues.of(this.#leader, { consumerId }) : undefined
    const extensions = queue?.admitExtensions(messages)
    const operation = { consumerId, messages: extensions?.admitted ?? messages, ...settlement }
    const { rejected = [], finished = [] } = await (settlement.kind === 'nack'
      ? settleUnlessRejected(this.#leader, operation)
      : this.#leader.updateConsumer(operation))
    return {
      rejected: extensions === undefined ? rejected : [...rejected, ...extensions.displaced],
      finished,
    }
  }

  #after(ms: number): number {
    return this.#leader.replica.appendTime + Math.min(ms, LEASE_MS_MAX)
  }

  #toOperation(settlement: Exclude<Settlement, { kind: 'acknowledge' }>): LoggedSettlement {
    switch (settlement.kind) {
      case 'extend': {
        const { forMs, progress } = settlement
        if (progress === undefined) return { kind: 'extend', until: this.#after(forMs) }
        if (progress.some(({ text }) => Buffer.byteLength(text) > JOB_PROGRESS_BYTES_MAX))
          throw new BrokerError('INVALID_REQUEST', `progress is limited to ${JOB_PROGRESS_BYTES_MAX} bytes`)
        return { kind: 'extend', until: this.#after(forMs), progress }
      }
      case 'nack':
        return { kind: 'nack', until: this.#after(settlement.afterMs), error: settlement.error }
      case 'postpone':
        return { kind: 'postpone', until: this.#after(settlement.afterMs) }
      case 'release':
      case 'reject':
      case 'park':
        return settlement
    }
  }
}
