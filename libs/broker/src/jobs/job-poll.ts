import type { ChangedJob, JobReport, JobStatusRequest } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { type Clock, systemClock, type Task } from '@sluice/foundation'
import { type ConsumerLeases, jobStatusOf, statusOfOutcome } from '@sluice/partition'
import { confirmAll } from '../delivery/groups/consumer-state.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import type { JobMessages } from '../delivery/reading/job-messages.js'
import { OutcomeReads } from './outcome-reads.js'
import { reportOf, RESPONSE_LIMITS, sizeOf, versionOf } from './job-report.js'

const JOBS_MAX = 10_000
/** A client that awaits a result must not wait for the scheduler. */
const UNSLICED_JOBS_MAX = 64
const UNFINISHED = new Set(['waiting', 'active', 'retrying', 'cancelling'])
/** No consumer has this id, so its cursor is at the start of the partition. */
const NO_CONSUMER = -1

/** One request for the status of jobs, which waits until one of them changes. It reports only committed state. */
export class JobPoll {
  readonly #leader: PartitionLeader
  readonly #messages: JobMessages
  readonly #outcomes: OutcomeReads
  readonly #request: JobStatusRequest
  readonly #task: Task
  readonly #consumerId: number
  /** The positions in the request, by offset. */
  readonly #indexes = new Map<number, number[]>()
  /** The offsets of the jobs that may have changed since they were checked. */
  readonly #unchecked = new Set<number>()
  /** When the next lease or backoff of a job ends, which changes its status without a log entry. */
  #expiresAt = Infinity
  #wake: (() => void) | undefined

  constructor(leader: PartitionLeader, messages: JobMessages, request: JobStatusRequest, task: Task) {
    if (request.jobs.length > JOBS_MAX)
      throw new BrokerError('INVALID_REQUEST', `a status request can name at most ${JOBS_MAX} jobs`)
    this.#leader = leader
    this.#messages = messages
    this.#request = request
    this.#task = task
    this.#consumerId = request.consumerId ?? NO_CONSUMER
    this.#outcomes = new OutcomeReads(leader, this.#consumerId)
    for (const [index, { offset }] of request.jobs.entries()) {
      if (!this.#indexes.has(offset)) this.#indexes.set(offset, [])
      this.#indexes.get(offset)!.push(index)
    }
  }

  /** @throws BrokerError NOT_LEADER, OVERLOADED */
  async run(clock: Clock): Promise<readonly ChangedJob[]> {
    const leader = this.#leader
    const deadline = clock.monotonic() + this.#request.waitMs
    await confirmAll(leader)
    const unwatch = leader.jobWatchers.watch(this.#consumerId, new Set(this.#indexes.keys()), (offset) => {
      this.#unchecked.add(offset)
      this.#wake?.()
    })
    try {
      this.#uncheckAll()
      for (;;) {
        leader.checkCurrent()
        const changed = await this.#check()
        const leftMs = deadline - clock.monotonic()
        if (changed.length > 0 || leftMs <= 0) return changed
        if (this.#unchecked.size === 0)
          await this.#sleep(Math.min(leftMs, this.#expiresAt - leader.replica.appendTime))
        if (this.#expiresAt <= leader.replica.appendTime) this.#uncheckAll()
      }
    } finally {
      unwatch()
    }
  }

  #uncheckAll(): void {
    this.#expiresAt = Infinity
    for (const offset of this.#indexes.keys()) this.#unchecked.add(offset)
  }

  async #check(): Promise<readonly ChangedJob[]> {
    const changed: ChangedJob[] = []
    const loadCount = (): number => this.#messages.loadCount + this.#outcomes.loadCount
    const loadsMax = loadCount() + RESPONSE_LIMITS.loadsMax
    const offsets = [...this.#unchecked].sort((a, b) => a - b)
    let bytes = 0
    this.#outcomes.expect(offsets)
    for (const [place, offset] of offsets.entries()) {
      if (place >= UNSLICED_JOBS_MAX && this.#task.isDue()) await this.#task.yield()
      this.#unchecked.delete(offset)
      if (this.#isUnchanged(offset)) continue
      const message = await this.#messages.readWithOpen(offset)
      const isRejected = message === undefined && this.#messages.isRejected(offset)
      const indexes = this.#indexes.get(offset)!
      const statuses = await this.#outcomes.withStatus({ offset }, message, (statusOf) => {
        this.#leasesFor(offset)
        return indexes.map((index) => statusOf(this.#request.jobs[index]!))
      })
      for (const [i, index] of indexes.entries()) {
        if (versionOf(statuses[i]!) === this.#request.jobs[index]!.version) continue
        const job = {
          ...reportOf(offset, statuses[i]!, message, this.#leader.replica.appendLead),
          ...(isRejected && { isRejected }),
          ...(statuses[i]!.state === 'unknown' && this.#completionOf(this.#request.jobs[index]!)),
        }
        changed.push({ index, job })
        bytes += sizeOf(job)
        if (bytes >= RESPONSE_LIMITS.bytesMax) return changed
      }
      if (changed.length > 0 && loadCount() >= loadsMax) break
    }
    return changed
  }

  /** Describes a job that has just been discarded with its ack. */
  #completionOf({ offset, timestamp }: JobStatusRequest['jobs'][number]): Pick<JobReport, 'completion'> {
    const { committed, appendTime, appendLead } = this.#leader.replica
    const { outcome } = committed.discardedResults?.get(this.#consumerId, offset, appendTime) ?? {}
    if (outcome === undefined || outcome.timestamp !== Math.max(timestamp ?? outcome.timestamp, 0)) return {}
    const report = reportOf(offset, statusOfOutcome(outcome), undefined, appendLead)
    const { attempts, result, resultError, progress } = report
    const { startedAt, finishedAt } = report.clusterTimes ?? report
    return {
      completion: {
        attempts,
        timestamp: outcome.timestamp,
        result,
        resultError,
        progress,
        startedAt,
        finishedAt,
      },
    }
  }

  /** Usually avoids reading the message of an unfinished job, which the client's previous request has identified. */
  #isUnchanged(offset: number): boolean {
    const status = jobStatusOf(
      this.#leasesFor(offset),
      { offset },
      { timestamp: 0, keyHash: undefined },
      undefined,
    )
    const { nextOffset, committed } = this.#leader.replica
    if (offset >= nextOffset || !UNFINISHED.has(status.state)) return false
    if (committed.transactions?.hasAborted(offset, offset + 1) === true) return false
    const version = versionOf(status)
    return this.#indexes.get(offset)!.every((index) => this.#request.jobs[index]!.version === version)
  }

  /** Also records when the job's lease or backoff ends. */
  #leasesFor(offset: number): ConsumerLeases {
    const leases = this.#leader.replica.consumers.leases(this.#consumerId)
    const [lease] = leases.within(offset, offset + 1)
    if (lease !== undefined && lease.state !== 'blocked' && lease.until > leases.now)
      this.#expiresAt = Math.min(this.#expiresAt, lease.until)
    return leases
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = systemClock.setTimeout(resolve, Math.max(Math.ceil(ms), 1))
      this.#wake = () => {
        systemClock.clearTimeout(timer)
        resolve()
      }
    })
  }
}
