import type { Clock } from '@sluice/foundation'
import type { MetadataState } from '@sluice/metadata'
import type { PartitionReplica } from '../partition/partition-replica.js'

/** What is left for a consumer in the partitions that this broker leads. */
export interface ConsumerLag {
  unread: number
  /** Those among them that a reader has and has not acknowledged yet. */
  leased: number
}

/** The partitions of this broker, added up. */
export interface Survey {
  leading: number
  following: number
  /** Replicas here that know of no leader. */
  leaderless: number
  /** Partitions led here of which a replica does not answer, or needs a snapshot. */
  underReplicated: number
  /** Log entries that the replicas of each other broker lack, by broker. */
  readonly behind: Map<number, number>
  readonly consumers: Map<number, ConsumerLag>
}

interface SurveysParts {
  readonly replicas: () => Iterable<PartitionReplica>
  readonly state: () => MetadataState
  readonly clock: Clock
}

/** A survey lets everything else run after so long. Milliseconds. */
const SLICE_MS = 2
/** Of the time of this process, surveys take one part in so many at most, however often somebody asks. */
const SHARE = 50

/**
 * Looks at all partitions when somebody reads the metrics. With thousands of partitions and consumers that takes a while: it
 * goes on in slices, and who asks again soon gets what was found before.
 */
export class PartitionSurveys {
  readonly #parts: SurveysParts
  #newest: Promise<Survey> | undefined
  /** Until when the newest one is good. Monotonic milliseconds. */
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
      // A replica that has not answered this leader yet has told nothing of how far it is.
      const missing = progress === undefined || progress.match === 0 ? 0 : group.commit - progress.match
      survey.behind.set(id, (survey.behind.get(id) ?? 0) + Math.max(missing, 0))
    }
    if (!isWhole) survey.underReplicated++
  }

  #isSliceOver(): boolean {
    return this.#parts.clock.monotonic() >= this.#sliceEndsMs
  }

  /** @returns how long others had their turn */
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
  lag.unread += replica.countUnread(id)
  lag.leased += replica.countLeased(id)
}
