import { setTimeout as delay } from 'node:timers/promises'
import type { JobState, Sluice, SluiceError } from '@sluice/client'
import { nextRunOf } from '../next-run.js'
import type { EvictedTickets } from './evicted-tickets.js'

/** The part of a job's status in the HTTP API that identifies its attempt. */
export interface BriefStatus {
  readonly job_id: string
  readonly receipt_id?: string
  readonly state: JobState
  /**
   * Whether the job is `unknown` because its ack has just discarded it. The other fields then describe the completed
   * job.
   */
  readonly was_completed?: boolean
  readonly attempts: number
  readonly stalls?: number
  readonly worker?: string
  readonly result?: unknown
  readonly result_error?: string
  readonly started_at?: number
}

interface Change {
  readonly index: number
  readonly job: BriefStatus
}

const REQUEST_JOBS_MAX = 100
const RETRY_MS = 30_000

/** Reads the states of many jobs in few requests. */
export class Statuses {
  readonly #sluice: Sluice
  readonly #topic: string
  readonly #evicted: EvictedTickets
  readonly #wanted = new Set<string>()
  readonly #readWanted = nextRunOf(() => this.#readAll())

  constructor(sluice: Sluice, topic: string, evicted: EvictedTickets) {
    this.#sluice = sluice
    this.#topic = topic
    this.#evicted = evicted
  }

  /**
   * Returns a job's status, from a request that starts after this call. A malformed id also fails the other reads in that
   * request.
   * @param isRemoval also finds a completed job whose ticket was evicted
   */
  async read(id: string, isRemoval = false): Promise<BriefStatus> {
    for (;;) {
      this.#wanted.add(id)
      // A response can omit jobs, so the read repeats until it has this job.
      const status = (await this.#readWanted()).get(id)
      if (status === undefined) continue
      const position = await this.#evicted.find(status.job_id, status.state, isRemoval)
      return position === undefined ? status : this.read(position)
    }
  }

  async #readAll(): Promise<Map<string, BriefStatus>> {
    const wanted = [...this.#wanted]
    this.#wanted.clear()
    const statuses = new Map<string, BriefStatus>()
    while (wanted.length > 0) {
      const ids = wanted.splice(0, REQUEST_JOBS_MAX)
      for (const { index, job } of await this.#request(ids)) statuses.set(ids[index]!, job)
    }
    return statuses
  }

  /**
   * Requests the statuses, with retries. The client library does not retry a POST that may have arrived, but this POST only
   * reads.
   */
  async #request(ids: readonly string[]): Promise<readonly Change[]> {
    const body = { jobs: ids.map((id) => ({ job_id: id })) }
    for (const deadline = performance.now() + RETRY_MS; ;)
      try {
        return (await this.#sluice.request('POST', `/topics/${this.#topic}/job-changes`, body))[
          'changes'
        ] as Change[]
      } catch (error) {
        if (!isTransient(error) || performance.now() > deadline) throw error
        await delay(100)
      }
  }
}

/** Returns whether a failed read may succeed if it is retried. */
export function isTransient(error: unknown): boolean {
  const { retriable, outcome, code } = error as SluiceError
  return (retriable || outcome === 'unknown') && code !== 'CLOSED'
}
