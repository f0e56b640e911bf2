import { setMaxListeners } from 'node:events'
import type { PartitionClient } from '@sluice/broker-client'
import type { JobReport, JobStatusRequest } from '@sluice/contracts'
import { BrokerError, type GroupId } from '@sluice/domain'

export interface PolledJob {
  readonly raftGroupId: GroupId
  readonly job: JobStatusRequest['jobs'][number]
}

type Change = Promise<JobReport | undefined>

const POLL_MS = 5000
/** Job requests leave most of a broker connection's capacity to consume requests and acks. */
const POLLS_MAX = 1000
const CALLS_MAX = 1500

/**
 * Asks partition leaders for changed jobs. A client request ends at its first change, while its long polls at the other
 * partitions continue. The client's next request joins those, so that they do not accumulate.
 */
export class JobPolls {
  readonly #partitions: Pick<PartitionClient, 'jobStatus'>
  readonly #timeoutMs: number
  readonly #polled = new Map<string, Change>()
  readonly #closing = new AbortController()
  #callCount = 0

  constructor(partitions: Pick<PartitionClient, 'jobStatus'>, timeoutMs: number) {
    this.#partitions = partitions
    this.#timeoutMs = timeoutMs
    setMaxListeners(0, this.#closing.signal)
  }

  get isFull(): boolean {
    return this.#callCount >= POLLS_MAX
  }

  /** Returns a promise for each job, which resolves with undefined if its leader has reported no change. */
  changes(
    consumerId: number,
    jobs: readonly PolledJob[],
    { waits }: { readonly waits: boolean },
  ): readonly Change[] {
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

  async #call(raftGroupId: GroupId, request: JobStatusRequest): Promise<ReadonlyMap<number, JobReport>> {
    if (this.#callCount >= CALLS_MAX)
      throw new BrokerError(
        'OVERLOADED',
        `${CALLS_MAX} job lookups are already in flight at this read manager; retry later`,
      )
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
