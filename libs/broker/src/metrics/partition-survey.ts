import type { Clock } from '@sluice/foundation'
import type { MetadataState } from '@sluice/metadata'
import type { PartitionReplica } from '../replica/partition-replica.js'

/** A consumer's lag, summed over the partitions that this broker leads. */
export interface ConsumerLag {
  unread: number
  /** The number of messages in the consumer's lag that are leased to a worker and not yet acknowledged. */
  leased: number
}

/** Totals over all partition replicas on this broker. */
export interface Survey {
  leading: number
  following: number
  /** Number of partition replicas on this broker that do not know of a leader. */
  leaderless: number
  /** Number of partitions led by this broker that have an unreachable replica, or one that needs a snapshot. */
  underReplicated: number
  /** Replication lag in log entries, by follower broker id. */
  readonly behind: Map<number, number>
  readonly consumers: Map<number, ConsumerLag>
}

interface SurveysParts {
  readonly replicas: () => Iterable<PartitionReplica>
  readonly state: () => MetadataState
  readonly clock: Clock
}

/** The scan of all partitions for the metrics yields to the event loop after running for this many milliseconds. */
const SLICE_MS = 2
/**
 * The result of a scan of all partitions for the metrics is cached for this multiple of the time that the scan took,
 * which caps the CPU share of the scans.
 */
const SHARE = 50

/**
 * Scans all partitions when the metrics are scraped. This is slow with thousands of partitions and consumers, so the
 * scan yields to the event loop regularly and its result is cached.
 */
export class PartitionSurveys {
  readonly #parts: SurveysParts
  #newest: Promise<Survey> | undefined
  /** Monotonic time at which the cached result of the last partition scan expires. */
  #goodUntilMs = 0
  #sliceEndsMs = 0

  constructor(parts: SurveysParts) {
    this.#parts = parts
  }

  read(): Promise<Survey> {
    if (this.#newest === undefined || this.#parts.clock.monotonic() > this.#goodUntilMs) {
      this.#goodUntilMs = Number.POSITIVE_INFINITY
      this.#newest = this.#survey()
    }
    return this.#newest
  }

  async #survey(): Promise<Survey> {
    const { replicas, clock } = this.#parts
    const survey: Survey = {
      leading: 0,
      following: 0,
      leaderless: 0,
      underReplicated: 0,
      behind: new Map(),
      consumers: new Map(),
    }
    const startedMs = clock.monotonic()
    let restedMs = 0
    this.#sliceEndsMs = startedMs + SLICE_MS
    try {
      for (const replica of [...replicas()]) {
        this.#look(replica, survey)
        const isLed = replica.group.isLeader
        const consumers = isLed ? this.#parts.state().consumersOf(replica.info.topic) : []
        for (const id of consumers) {
          addLag(survey.consumers, id, replica)
          if (this.#isSliceOver()) restedMs += await this.#rest()
        }
        if (this.#isSliceOver()) restedMs += await this.#rest()
      }
      return survey
    } finally {
      const now = clock.monotonic()
      this.#goodUntilMs = now + SHARE * (now - startedMs - restedMs)
    }
  }

  #look({ group, info }: PartitionReplica, survey: Survey): void {
    if (!group.isLeader) {
      if (group.state.leader === 0) survey.leaderless++
      else survey.following++
      return
    }
    survey.leading++
    const { leader } = group.state
    let isWhole = true
    for (const id of info.replicas as readonly number[]) {
      if (id === leader) continue
      const progress = group.progress(id as never)
      if (progress?.state !== 'replicate' || progress.isLost) isWhole = false
      // The lag of a replica is unknown until it has responded to this leader.
      const missing = progress === undefined || progress.match === 0 ? 0 : group.commit - progress.match
      survey.behind.set(id, (survey.behind.get(id) ?? 0) + Math.max(missing, 0))
    }
    if (!isWhole) survey.underReplicated++
  }

  #isSliceOver(): boolean {
    return this.#parts.clock.monotonic() >= this.#sliceEndsMs
  }

  /** Yields to the event loop, and returns how long the pause lasted. */
  async #rest(): Promise<number> {
    const { clock } = this.#parts
    const since = clock.monotonic()
    await new Promise(setImmediate)
    const now = clock.monotonic()
    this.#sliceEndsMs = now + SLICE_MS
    return now - since
  }
}

function addLag(consumers: Map<number, ConsumerLag>, id: number, replica: PartitionReplica): void {
  const lag = consumers.get(id) ?? { unread: 0, leased: 0 }
  consumers.set(id, lag)
  lag.unread += replica.consumers.countUnread(id)
  lag.leased += replica.consumers.countLeased(id)
}
