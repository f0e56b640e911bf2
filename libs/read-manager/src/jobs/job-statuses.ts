import type { GetJobRequest, JobGroup, JobView, ResponseOf, WatchJobsRequest } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { type Clock, endedWithin } from '@sluice/foundation'
import type { Caller } from '../consume/caller.js'
import type { LongPoll } from '../consume/long-poll.js'
import { DelayedChecks } from './delayed-checks.js'
import { applyCancellations, applyFilter, type DelayedJobsParts } from './delayed-jobs.js'
import { inheritedStatus } from './inherited-status.js'
import type { LocatedJob, StoredJob } from './job-directory.js'
import { findOwners, type JobOwner, type JobOwnerParts } from './job-owners.js'
import type { JobPolls, PolledJob } from './job-polls.js'
import { awaitedJobView, storedJobView, unstoredJobView } from './job-view.js'

interface JobStatusesParts extends DelayedJobsParts {
  readonly partitions: DelayedJobsParts['partitions'] & JobOwnerParts['partitions']
  readonly polls: JobPolls
  readonly longPoll: LongPoll
  readonly clock: Clock
}

type Changes = ResponseOf<'watchJobs'>['changes']
type Watch = WatchJobsRequest & { readonly viewOf: typeof storedJobView }
type WatchedJob = StoredJob & { readonly version?: string | undefined }
type Report = ReturnType<JobPolls['changes']>[number]
/** Returns how long a request may still wait, in milliseconds. */
type TimeLeft = () => number

const FINAL_STATES: readonly JobView['state'][] = ['completed', 'failed', 'cancelled', 'unknown']
/**
 * The first and the longest interval between checks of what no leader can watch, such as a missing group or a delayed
 * message. `DelayedChecks` can lengthen the interval further.
 */
const CHECK_MS_MIN = 50
const CHECK_MS_MAX = 1000
/** The longest that a request without a long poll waits for slow partitions, once another has reported a change. */
const STRAGGLER_MS = 250

/**
 * Reads the status of jobs, and waits for it to change. Each round locates the jobs, and compares their versions with
 * those that the caller has. If all jobs are in their partitions, and `JobPolls` is not full, it long-polls the
 * leaders. Otherwise it repeats the round at growing intervals. No leader can watch a job that is delayed or not found.
 */
export class JobStatuses {
  readonly #parts: JobStatusesParts
  readonly #delayed: DelayedChecks

  constructor(parts: JobStatusesParts) {
    this.#parts = parts
    this.#delayed = new DelayedChecks(parts.clock, parts.longPoll)
  }

  /**
   * Returns a job's status. It first waits up to `waitMs` for a version other than the given one, or, without a given
   * version, for a final state.
   */
  async status({ id, version, waitMs, ...group }: GetJobRequest, caller: Caller): Promise<JobView> {
    const leftMs = this.#countDown(waitMs, caller)
    const viewOf = waitMs > 0 || version !== undefined ? awaitedJobView : storedJobView
    let job: JobView | undefined
    for (;;) {
      const [change] = await this.#watch(
        { ...group, jobs: [{ id, version: job?.version }], waitMs, viewOf },
        leftMs,
      )
      job = change?.job ?? job
      if (job === undefined)
        throw new BrokerError('TIMEOUT', 'the leader did not report the job in time; retry the request')
      const isAwaited = version === undefined ? FINAL_STATES.includes(job.state) : job.version !== version
      if (isAwaited || leftMs() <= 0) return job
    }
  }

  watch(request: WatchJobsRequest, caller: Caller): Promise<Changes> {
    return this.#watch({ ...request, viewOf: awaitedJobView }, this.#countDown(request.waitMs, caller))
  }

  #countDown(waitMs: number, caller: Caller): TimeLeft {
    const { clock, longPoll } = this.#parts
    const deadline = clock.monotonic() + waitMs
    return () => (caller.gone || longPoll.isStopped ? 0 : deadline - clock.monotonic())
  }

  async #watch(request: Watch, leftMs: TimeLeft): Promise<Changes> {
    const { jobDirectory, polls } = this.#parts
    const { topic, group, jobs } = request
    // A request with a version does not wait for a missing group. The version shows that the group has existed, so it was
    // deleted.
    const hadGroup = jobs.some(({ version }) => version !== undefined)
    for (let checkMs = CHECK_MS_MIN; ; checkMs = Math.min(2 * checkMs, CHECK_MS_MAX)) {
      const owners = await (hadGroup ? jobDirectory.owners(request) : this.#awaitGroup(request, leftMs))
      const located = await Promise.all(jobs.map((job) => this.#locate(request, owners, job)))
      const unstored = located.flatMap((job, index) =>
        job.kind === 'stored'
          ? []
          : { index, job: unstoredJobView({ topic, group, id: jobs[index]!.id }, job) },
      )
      const changes = unstored.filter(({ index, job }) => job.version !== jobs[index]!.version)
      const canPoll =
        unstored.length === 0 && !polls.isFull && jobs.every(({ version }) => version !== undefined)
      changes.push(...(await this.#storedChanges(request, owners, located, canPoll ? leftMs() : 0)))
      if (changes.length > 0 || leftMs() <= 0) return changes
      if (canPoll) continue
      // Only a request without a job in a partition may pause for longer than `checkMs`, because a job in a partition
      // can finish at any time.
      const dueTimes = located.some(({ kind }) => kind === 'stored')
        ? []
        : located.flatMap((job) => (job.kind === 'delayed' ? job.deliverAt : []))
      await this.#delayed.pause(topic, dueTimes, checkMs, leftMs)
      // Several delayed jobs get no last check when the wait has ended, because the client's next request checks them again.
      if (dueTimes.length > 1 && leftMs() <= 0) return []
    }
  }

  async #locate(
    { topic, group }: JobGroup,
    owners: readonly JobOwner[],
    { id, version }: WatchJobsRequest['jobs'][number],
  ): Promise<LocatedJob> {
    const job = await this.#parts.jobDirectory.locate(topic, id)
    // If the caller has the delayed job's current version, its message has already matched the filter. A long wait therefore
    // need not read the message every second.
    const hasMatched =
      job.kind === 'delayed' &&
      owners[0]!.consumer.groupName === group &&
      version === unstoredJobView({ topic, group, id }, job).version
    return applyCancellations(owners, hasMatched ? job : await applyFilter(this.#parts, owners, id, job))
  }

  async #awaitGroup(group: JobGroup, leftMs: TimeLeft): Promise<readonly JobOwner[]> {
    const { jobDirectory, longPoll } = this.#parts
    try {
      return await jobDirectory.owners(group)
    } catch (error) {
      if (!(error instanceof BrokerError) || error.code !== 'GROUP_NOT_FOUND') throw error
      while (!jobDirectory.isKnown(group)) {
        if (leftMs() <= 0) throw error
        await longPoll.pause(CHECK_MS_MIN)
      }
      return jobDirectory.owners(group)
    }
  }

  /**
   * Returns the changes of the jobs that are in their partitions.
   * @throws the error of a partition, unless another one has reported a change
   */
  async #storedChanges(
    { topic, group, jobs, viewOf }: Watch,
    owners: readonly JobOwner[],
    located: readonly LocatedJob[],
    waitMs: number,
  ): Promise<Changes> {
    const stored = located.flatMap((job, index) =>
      job.kind === 'stored' ? { index, ...job, ...jobs[index]! } : [],
    )
    if (stored.length === 0) return []
    const changes: Changes[number][] = []
    let openCount = stored.length
    const errors: unknown[] = []
    const responses = this.#ownersReports(owners, stored, { waits: waitMs > 0 }).map(async (change, i) => {
      const { index, id, partition } = stored[i]!
      try {
        const report = await change
        if (report !== undefined)
          changes.push({ index, job: viewOf({ topic, group, id }, partition, report) })
      } catch (error) {
        errors.push(error)
      }
      openCount--
    })
    if (waitMs > 0) await this.#parts.longPoll.pause(waitMs, Promise.race(responses))
    else while (openCount > 0 && changes.length === 0) await endedWithin(responses, STRAGGLER_MS)
    if (changes.length === 0 && errors.length > 0) throw errors[0]
    return changes
  }

  /** Polls each job in its owner. An unavailable partition delays only its own jobs. */
  #ownersReports(
    owners: readonly JobOwner[],
    jobs: readonly WatchedJob[],
    options: { readonly waits: boolean },
  ): readonly Report[] {
    if (owners.length === 1) return this.#reports(owners[0]!, jobs, options)
    const pollIn = async (
      raftGroupId: PolledJob['raftGroupId'],
    ): Promise<ReadonlyMap<WatchedJob, Report>> => {
      const local = jobs.filter(({ partition }) => partition.groupId === raftGroupId)
      const found = await findOwners(
        this.#parts,
        owners,
        raftGroupId,
        local.map(({ position }) => position),
      )
      return new Map(
        owners.flatMap((owner) => {
          const owned = local.filter((_, i) => found[i] === owner)
          return this.#reports(owner, owned, options).map((report, i) => [owned[i]!, report] as const)
        }),
      )
    }
    const raftGroupIds = new Set(jobs.map(({ partition }) => partition.groupId))
    const polled = new Map(Array.from(raftGroupIds, (id) => [id, pollIn(id)]))
    return jobs.map(async (job) => (await polled.get(job.partition.groupId)!).get(job))
  }

  #reports(
    { consumer, predecessors }: JobOwner,
    watched: readonly WatchedJob[],
    options: { readonly waits: boolean },
  ): readonly Report[] {
    const { polls } = this.#parts
    const jobs = watched.map(({ partition, position, version }): PolledJob => ({
      raftGroupId: partition.groupId,
      job: { ...position, ...(version !== undefined && { version }) },
    }))
    const changes = polls.changes(consumer.id, jobs, options)
    if (predecessors.length === 0) return changes
    return changes.map(async (change, i) => {
      const own = await change
      if (own?.state !== 'unknown') return own
      const { raftGroupId, job } = jobs[i]!
      const { version, ...position } = job
      const { report } = await inheritedStatus(
        own,
        predecessors,
        ({ id }) => polls.changes(id, [{ raftGroupId, job: position }], { waits: false })[0]!,
      )
      if (report.version !== version) return report
      // The status from the replaced group is unchanged, so the poll waits for a change in the current group, because
      // only that group can run the job again.
      const unknown = { raftGroupId, job: { ...position, version: own.version } }
      const later = await polls.changes(consumer.id, [unknown], options)[0]
      return later?.version === version ? undefined : later
    })
  }
}
