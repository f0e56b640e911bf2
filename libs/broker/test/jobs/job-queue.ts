import type {
  JobCount,
  JobCounts,
  JobReport,
  LeasedRange,
  LeaseRequest,
  LeaseResponse,
  ResolvedFailure,
  ResolveFailuresRequest,
  Settlement,
} from '@sluice/contracts'
import {
  ALL_PRIORITIES,
  dedupKeyHash,
  encodeRecordBatch,
  jobOptionHeaders,
  type JobOptions,
  type LeaseOrder,
  OUTCOME_SEQUENCES_END,
  type PriorityRange,
  withDedupEntries,
} from '@sluice/domain'
import { LetterVerdicts } from '../../src/dead-letters/letter-verdicts.js'
import { withHeldJobs } from '../../src/jobs/held-job-reads.js'
import type { DeliveryParts } from '../../src/jobs/delivery-ranks.js'
import { OutcomeRetention } from '../../src/jobs/outcome-retention.js'
import { LIMITS, requestId, type SingleReplica } from '../single-replica.js'

export const LEASE_MS = 1000
export const DELIVERIES_MAX = 2
export const ACK = { kind: 'acknowledge' } as const

export interface Held extends LeasedRange {
  readonly isDead: boolean
}

const timestampOf = (offset: number): number => 1_700_000_000_000 + offset

/** One group's requests to a partition, as a read manager sends them. */
export class JobQueue {
  readonly consumerId: number
  readonly #partition: SingleReplica
  readonly #order: LeaseOrder
  #requestCount = 0

  constructor(partition: SingleReplica, order: LeaseOrder = 'any', consumerId = 1) {
    this.#partition = partition
    this.#order = order
    this.consumerId = consumerId
  }

  get firstUnfinished(): number {
    return this.#partition.replica.leader().projection.firstUnfinished(this.consumerId)
  }

  /**
   * Publishes a message for each letter, which is its key. A dash stands for no key.
   * @param hasKeptKeys gives each its offset as a dedup key, with `dedupUntil: 'removed'`
   */
  async publish(keys: string, options: readonly JobOptions[] = [], hasKeptKeys = false): Promise<void> {
    const { nextOffset } = this.#partition.replica
    const records = Array.from(keys, (key, i) => ({
      timestamp: timestampOf(nextOffset + i),
      key: key === '-' ? null : Buffer.from(key),
      value: Buffer.from('job'),
      headers: jobOptionHeaders(options[i] ?? {}),
    }))
    const hold = { group: 'workers', consumerId: this.consumerId, isKept: true } as const
    const entries = (hasKeptKeys ? records : []).map(({ timestamp: at }, first) => {
      const keyHash = dedupKeyHash(String(nextOffset + first))
      return { id: keyHash, at, first, count: 1, keyHash, hold }
    })
    const batch = encodeRecordBatch({ records: withDedupEntries(records, entries) })
    await this.#partition.replica.leader().appends.produce(batch)
  }

  /** Returns the offsets whose dedup keys would reject a publish with `dedupUntil: 'removed'`. */
  async takenKeys(): Promise<number[]> {
    const { replica, reader } = this.#partition
    const leader = replica.leader()
    const hashes = Array.from({ length: replica.nextOffset }, (_, offset) => dedupKeyHash(String(offset)))
    const keys = () => hashes.map((hash) => ({ hash, until: 'removed' }) as const)
    const found = await withHeldJobs(leader, reader, keys, () =>
      leader.appends.findDedupKeys(Buffer.from(hashes.join(''), 'hex'), keys),
    )
    return found.flatMap((one) => (one.kind === 'stored' ? one.baseOffset : []))
  }

  /** Includes the messages that are due for the dead-letter topic. */
  async lease(
    messagesMax = 1,
    rules: Partial<Pick<LeaseRequest, 'stallsMax' | 'startsAtOnce' | 'hasOthers' | 'defersLast'>> = {},
  ): Promise<Held[]> {
    const request = { ...this.#request(messagesMax), ...rules }
    const { leases, inOrder } = this.#partition
    if (this.#order !== 'time') return heldOf(request, await leases.lease(request))
    const { arrivals } = await inOrder.arrivals({
      ...request,
      windowMs: 0,
      isRetry: false,
      isFiltered: false,
    })
    // Taking the last ones makes the cursor pass the others.
    const ranges = arrivals.slice(-messagesMax).map(({ offset }) => ({ from: offset, to: offset + 1 }))
    return heldOf(request, await inOrder.lease({ ...request, ranges, newest: 1, isAlone: true }))
  }

  async leaseDead(): Promise<Held[]> {
    const request = this.#request(100)
    return heldOf(request, await this.#partition.leases.leaseDead(request))
  }

  /** Returns false if any message was rejected. */
  async settle(settlement: Settlement, messages: readonly LeasedRange[]): Promise<boolean> {
    const request = { consumerId: this.consumerId, settlement, messages }
    const rules = { terms: { deliveriesMax: DELIVERIES_MAX } }
    return (await this.#partition.leases.settle(request, rules)).rejected.length === 0
  }

  complete(messages: readonly LeasedRange[], text: string): Promise<boolean> {
    const results = messages.map(({ from }) => ({ offset: from, isError: false, text }))
    return this.settle({ ...ACK, results }, messages)
  }

  async statuses(): Promise<JobReport[]> {
    const jobs = Array.from({ length: this.#partition.replica.nextOffset }, (_, offset) => this.job(offset))
    const changed = await this.#partition.jobs().status({ consumerId: this.consumerId, jobs, waitMs: 0 })
    return changed.map(({ job }) => job)
  }

  counts(): Promise<JobCounts> {
    return this.#partition.jobs().count({ consumerId: this.consumerId, isSparse: true })
  }

  /** Returns the offsets of the waiting and retrying jobs, which it reads in pages of three. */
  async deliveryOrder(isReversed: boolean, priority = ALL_PRIORITIES): Promise<number[]> {
    const { consumerId } = this
    const startedAt = this.#partition.replica.appendTime
    const query = {
      consumerId,
      states: ['waiting', 'retrying'],
      priority,
      startedAt,
      isReversed,
      limit: 3,
    } as const
    const offsets: number[] = []
    for (let after = { dueAt: isReversed ? Infinity : -1, priority: 0, offset: 0 }; ;) {
      const { ranks, hasMore } = await this.#partition.jobs().rankWaiting({ ...query, after }, this.#delivery)
      offsets.push(...ranks.map(({ offset }) => offset))
      if (!hasMore) return offsets
      after = ranks.at(-1)!
    }
  }

  countPriorities(ranges: readonly PriorityRange[]): Promise<readonly JobCount[]> {
    return this.#partition.jobs().countPriorities({ consumerId: this.consumerId, ranges }, this.#delivery)
  }

  get #delivery(): DeliveryParts {
    const filing = this.#order === 'any' ? this.#partition.filing(this.consumerId) : undefined
    return { terms: { order: this.#order }, filing }
  }

  async states(): Promise<string> {
    return (await this.statuses()).map(({ state }) => state).join(' ')
  }

  async status(offset: number, fields: { version?: string; timestamp?: number } = {}): Promise<JobReport> {
    const jobs = [{ ...this.job(offset), ...fields }]
    return (await this.#partition.jobs().status({ consumerId: this.consumerId, jobs, waitMs: 60_000 }))[0]!
      .job
  }

  cancel(offset: number): Promise<JobReport> {
    return this.#partition.jobs().cancel(this.job(offset))
  }

  async discardCompleted(offset: number): Promise<boolean> {
    const [discard] = await this.#partition
      .jobs()
      .discardCompleted({ consumerId: this.consumerId, jobs: [this.job(offset)] })
    return discard!.result === 'done'
  }

  async retry(offset: number): Promise<boolean> {
    const request = { ...this.job(offset), redrives: true }
    return (await this.#partition.jobs().retry(request, { order: this.#order })).isRetried
  }

  /** Claims never expire. */
  resolve(
    action: ResolveFailuresRequest['action'],
    ...offsets: number[]
  ): Promise<readonly ResolvedFailure[]> {
    const { replica, reader } = this.#partition
    const terms = { order: this.#order, deliveriesMax: DELIVERIES_MAX }
    const letters = offsets.map((offset) => ({ offset, attemptAt: 0 }))
    return new LetterVerdicts(replica.leader(), reader, this.consumerId, terms).resolve({
      action,
      letters,
    })
  }

  async seek(offset: number, clearsCancellations = false): Promise<void> {
    const { consumerId, requestId: id } = this.#request(1)
    await this.#partition.fetches.seek({
      consumerId,
      requestId: id,
      target: { kind: 'offset', offset },
      clearsCancellations,
    })
  }

  async enforceRetention({ bytesMax = Infinity, retentionMs = Infinity } = {}): Promise<OutcomeRetention> {
    const limits = { memoryBytesMax: bytesMax, diskBytesMax: bytesMax, retentionMsOf: () => retentionMs }
    const retention = this.retention(limits)
    await this.enforce(retention)
    return retention
  }

  retention(parts: Partial<ConstructorParameters<typeof OutcomeRetention>[0]>): OutcomeRetention {
    return new OutcomeRetention({
      isMetadataRecent: () => true,
      memoryBytesMax: Infinity,
      diskBytesMax: Infinity,
      isDiskFull: () => false,
      isOpen: () => true,
      liveFailuresFrom: () => OUTCOME_SEQUENCES_END,
      claimedFrom: () => Infinity,
      predecessorsOf: () => [],
      retentionMsOf: () => Infinity,
      now: () => this.#partition.clock.now(),
      logger: { warn: () => undefined },
      ...parts,
    })
  }

  async enforce(retention: OutcomeRetention): Promise<void> {
    const { replica } = this.#partition
    await retention.enforce([replica])
    await replica.leader().appliedTo(replica.leader().projection.newestIndex)
  }

  /** Flushes, and leaves no outcome in memory. */
  async store(): Promise<void> {
    await this.#partition.flushed()
    this.#partition.replica.committed.recentOutcomes?.freeFlushed(0)
  }

  /** Until the next restart, outcomes are logged as at feature level 6, which had no `OutcomeLog`. */
  keepOutcomesResident(): void {
    this.#partition.replica.leader().openOutcomeLog = () => undefined
  }

  async restart(limits = LIMITS): Promise<void> {
    await this.#partition.close()
    await this.#partition.open(limits)
  }

  job(offset: number): { consumerId: number; offset: number; timestamp: number } {
    return { consumerId: this.consumerId, offset, timestamp: timestampOf(offset) }
  }

  #request(messagesMax: number): Omit<LeaseRequest, 'sharesLast'> {
    return {
      consumerId: this.consumerId,
      requestId: requestId(++this.#requestCount),
      attempt: 1,
      messagesMax,
      bytesMax: 1_000_000,
      leaseMs: LEASE_MS,
      deliveriesMax: DELIVERIES_MAX,
      lookupOnly: false,
      skipDeleted: true,
      order: this.#order,
      hasOthers: false,
      worker: 'mill',
    }
  }
}

/** Returns the counts that agree exactly with the statuses of all jobs. */
export function countsOf(statuses: readonly JobReport[]): JobCounts {
  const countOf = (...states: JobReport['state'][]) =>
    ({ count: statuses.filter(({ state }) => states.includes(state)).length, accuracy: 'exact' }) as const
  const due = statuses.filter(({ state, retryAt }) => state === 'retrying' && retryAt === undefined).length
  return {
    waiting: countOf('waiting'),
    active: countOf('active', 'cancelling'),
    retrying: { ...countOf('retrying'), due },
    completed: countOf('completed'),
    failed: countOf('failed'),
    cancelled: countOf('cancelled'),
  }
}

function heldOf(request: LeaseRequest, { parts }: LeaseResponse): Held[] {
  return parts.flatMap(({ from, to, deliveries, runsAlone }) =>
    Array.from({ length: to - from }, (_, i) => ({
      requestId: request.requestId,
      from: from + i,
      to: from + i + 1,
      isDead: deliveries > DELIVERIES_MAX && runsAlone === undefined,
    })),
  )
}
