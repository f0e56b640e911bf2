import type { PartitionClient } from '@sluice/broker-client'
import type { JobReport, JobStatusRequest } from '@sluice/contracts'
import { BrokerError, type GroupId } from '@sluice/domain'
import { Batcher, noteLimitReached } from '@sluice/foundation'

export interface PolledJob {
  readonly raftGroupId: GroupId
  readonly job: JobStatusRequest['jobs'][number]
}

interface Lookup extends PolledJob {
  readonly consumerId: number
}

type Change = Promise<JobReport | undefined>

const POLL_MS = 5000
/**
 * The numbers of status RPCs in flight at which no further long poll starts (`POLLS_MAX`), and at which any further RPC
 * is rejected (`CALLS_MAX`). The limits leave most of a broker connection's capacity to consume requests and acks.
 */
const POLLS_MAX = 1000
export const CALLS_MAX = 1500
const LOOKUPS_AT_ONCE = 100

/**
 * Asks partition leaders for changed jobs. A client request ends at its first change, while its long polls at the other
 * partitions continue. The client's next request reuses those polls, so that they do not accumulate.
 */
export class JobPolls {
  readonly #partitions: Pick<PartitionClient, 'jobStatus'>
  readonly #timeoutMs: number
  readonly #polled = new Map<string, Change>()
  readonly #closing = new AbortController()
  readonly #lookups = new Batcher({
    name: 'job status',
    countMax: LOOKUPS_AT_ONCE,
    serve: (jobs: readonly Lookup[]) => this.#lookUp(jobs),
  })
  #callCount = 0

  constructor(partitions: Pick<PartitionClient, 'jobStatus'>, timeoutMs: number) {
    this.#partitions = partitions
    this.#timeoutMs = timeoutMs
  }

  get isFull(): boolean {
    return this.#callCount >= POLLS_MAX
  }

  /**
   * Asks the leaders for the status of each job that has changed from its given version, and long-polls if `waits` is
   * set. A job's promise resolves with `undefined` if its leader has reported no change.
   */
  changes(
    consumerId: number,
    jobs: readonly PolledJob[],
    { waits }: { readonly waits: boolean },
  ): readonly Change[] {
    const [lone] = jobs
    if (!waits && jobs.length === 1 && lone!.job.version === undefined)
      return [this.#status({ ...lone!, consumerId })]
    const changes = waits ? this.#polled : new Map<string, Change>()
    const shares = new Map<GroupId, Map<string, PolledJob['job']>>()
    const keys = jobs.map(({ raftGroupId, job }) => {
      const key = `${raftGroupId}/${consumerId}/${job.offset}/${job.timestamp}/${job.version}`
      if (!changes.has(key))
        shares.set(
          raftGroupId,
          (shares.get(raftGroupId) ?? new Map<string, PolledJob['job']>()).set(key, job),
        )
      return key
    })
    for (const [raftGroupId, share] of shares) {
      const request = { consumerId, jobs: [...share.values()], waitMs: waits ? POLL_MS : 0 }
      const called = this.#call(raftGroupId, request).finally(() => {
        for (const key of share.keys()) changes.delete(key)
      })
      for (const [index, key] of [...share.keys()].entries())
        changes.set(
          key,
          called.then((reports) => reports.get(index)),
        )
    }
    return keys.map((key) => changes.get(key)!)
  }

  close(): void {
    this.#closing.abort()
  }

  /**
   * Reads the status of one job. Concurrent calls for the same partition and consumer share an RPC, and its reads from
   * the database.
   */
  async #status(lookup: Lookup): Change {
    const shared = await this.#lookups.call(`${lookup.raftGroupId}/${lookup.consumerId}`, lookup)
    return shared ?? (await this.#lookUp([lookup]))[0]
  }

  /**
   * Reads the status of several jobs in one RPC. It omits jobs if the response is full, and all of them if one of
   * several is damaged.
   */
  async #lookUp(lookups: readonly Lookup[]): Promise<readonly (JobReport | undefined)[]> {
    const { raftGroupId, consumerId } = lookups[0]!
    try {
      const reports = await this.#call(raftGroupId, {
        consumerId,
        jobs: lookups.map(({ job }) => job),
        waitMs: 0,
      })
      return lookups.map((_, index) => reports.get(index))
    } catch (error) {
      const isDamage =
        error instanceof BrokerError && ['MESSAGES_DAMAGED', 'STATE_DAMAGED'].includes(error.code)
      if (isDamage && lookups.length > 1) return []
      throw error
    }
  }

  async #call(raftGroupId: GroupId, request: JobStatusRequest): Promise<ReadonlyMap<number, JobReport>> {
    if (this.#callCount >= CALLS_MAX) {
      noteLimitReached({
        name: 'job_lookups',
        max: CALLS_MAX,
        remedy:
          'Further requests for the status of jobs fail with OVERLOADED. Watch many jobs in one request, or add a read manager.',
      })
      throw new BrokerError(
        'OVERLOADED',
        `${CALLS_MAX} job lookups are already in flight at this read manager; retry later`,
      )
    }
    this.#callCount++
    try {
      const options = { timeoutMs: this.#timeoutMs, signal: this.#closing.signal }
      const changed = await this.#partitions.jobStatus(raftGroupId, request, options)
      return new Map(changed.map(({ index, job }) => [index, job]))
    } finally {
      this.#callCount--
    }
  }
}
