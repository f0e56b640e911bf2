import type { LeaseRequest } from '@sluice/contracts'
import { type Deadline, endOffsetOfBatch, timeOfDeadline } from '@sluice/domain'
import { laterTime, systemClock } from '@sluice/foundation'
import type { DeliveryHistory, LimitedRange } from '@sluice/partition'
import type { PartitionLeader } from '../../replica/partition-replica.js'
import { deadlineIn } from '../reading/batch-deadlines.js'
import type { MessageRange } from '../reading/gaps.js'
import { canExpire } from '../leasing/job-expiry.js'
import { lastAttemptOf } from '../leasing/last-attempts.js'

/**
 * How many jobs are remembered per consumer and partition. It exceeds the number of jobs that one request skips, so
 * that the next request can skip them all without reading them.
 */
const JOBS_MAX = 4096
/** How many jobs of one range are remembered. More would evict the first ones, which a request needs most. */
const NOTED_MAX = 1000
const IDLE_MS_MAX = 60_000

/** The delivery limit and the deadline of a job, which cannot otherwise be known without reading its message. */
interface FragileJob {
  readonly ownLimit: number | undefined
  readonly deadline: Deadline | undefined
}

/** The fragile jobs of each consumer, by its id, until they are unused for `IDLE_MS_MAX`. */
const known = new WeakMap<PartitionLeader, Map<number, FragileJobs>>()

/**
 * Remembers the fragile jobs (those that one expired lease would fail) that a consumer's requests have read. No lease
 * records their limits before their first delivery, so every request of a busy worker would otherwise read them again
 * to skip them.
 */
export class FragileJobs {
  readonly #leader: PartitionLeader
  /** The jobs by offset, in the order in which they were read. Some may have been delivered since. */
  readonly #jobs = new Map<number, FragileJob>()
  #isUsed = false

  static find(leader: PartitionLeader, consumerId: number): FragileJobs | undefined {
    return known.get(leader)?.get(consumerId)
  }

  static of(leader: PartitionLeader, consumerId: number): FragileJobs {
    return FragileJobs.find(leader, consumerId) ?? new FragileJobs(leader, consumerId)
  }

  private constructor(leader: PartitionLeader, consumerId: number) {
    const consumers = known.get(leader) ?? new Map<number, FragileJobs>()
    this.#leader = leader
    known.set(leader, consumers.set(consumerId, this))
    this.#whenIdle(() => consumers.delete(consumerId))
  }

  /** Remembers the fragile jobs of a range. Returns false if it knew all of them. */
  note({ batches }: MessageRange, fragile: readonly LimitedRange[]): boolean {
    let [place, count, hasNew] = [0, 0, false]
    for (const { from, to, deliveriesMax } of fragile)
      for (let offset = from; offset < to && count < NOTED_MAX; offset++, count++) {
        if (this.#jobs.has(offset)) continue
        while (endOffsetOfBatch(batches[place]!) <= offset) place++
        this.#jobs.set(offset, { ownLimit: deliveriesMax, deadline: deadlineIn(batches[place]!, offset) })
        hasNew = true
      }
    for (const oldest of this.#jobs.keys()) {
      if (this.#jobs.size <= JOBS_MAX) break
      this.#jobs.delete(oldest)
    }
    return hasNew
  }

  /**
   * Returns the remembered job at an offset, if the request may receive that job only alone. It returns `undefined` for
   * a job that is past its deadline, because that job must be read to be expired.
   */
  at(offset: number, request: LeaseRequest, earlier?: DeliveryHistory): FragileJob | undefined {
    const { replica } = this.#leader
    const job = this.#jobs.get(offset)
    if (job === undefined || lastAttemptOf(request, earlier, job.ownLimit) !== 'alone') return undefined
    this.#isUsed = true
    const isOverdue =
      job.deadline !== undefined &&
      canExpire(earlier, request.deliveriesMax) &&
      timeOfDeadline(job.deadline, replica.clock) <= laterTime(replica.clock)
    return isOverdue ? undefined : job
  }

  #whenIdle(forget: () => void): void {
    this.#isUsed = false
    systemClock.setTimeout(() => (this.#isUsed ? this.#whenIdle(forget) : forget()), IDLE_MS_MAX).unref()
  }
}
