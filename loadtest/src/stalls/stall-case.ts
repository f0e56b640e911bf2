import type { Site } from './site.js'

export interface Work {
  /** Makes one request, or follows its pages, and returns the number of items. @throws Failure if it did not do its work */
  readonly run: (index: number) => Promise<number>
  /** A topic with one partition, whose schedule is watched meanwhile. */
  readonly scheduledTopic?: string | undefined
}

export interface CaseLimits {
  /** Limits the burst of a request that moves megabytes, creates partitions, or uses up all of its data. */
  readonly burstMax?: number
  /** The case is meant to move leaders or to restart a process, so it runs last, and only with all the data. */
  readonly isDisruptive?: boolean
}

export interface StallCase extends CaseLimits {
  readonly name: string
  /** The HTTP operations, Kafka APIs and background tasks that it tests. */
  readonly covers: readonly string[]
  /** Creates the data for `run` with the indexes from 0 to `requestCount - 1`. */
  readonly prepare: (site: Site, requestCount: number) => Promise<Work>
}
