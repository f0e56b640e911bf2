import type { MetadataFollower } from '@sluice/broker-client'
import type { ProduceRequest } from '@sluice/contracts'
import { UNNAMED_GROUP } from '@sluice/domain'
import { type Clock, endedWithin } from '@sluice/foundation'
import { awaitedGroups } from '@sluice/metadata'

export interface PublishWarning {
  readonly code: 'DEDUP_GROUP_NOT_FOUND'
  readonly message: string
}

const WARNINGS_MAX = 10
/** How often the metadata is refreshed to confirm that a group is missing, and how long a response waits for that. */
const REFRESH = { everyMs: 1000, waitMs: 200 } as const

/** Warns of an accepted `dedup_group` that does not exist, as when a job is published before its first worker starts. */
export class MissingGroups {
  readonly #metadata: Pick<MetadataFollower, 'state' | 'refresh'>
  readonly #clock: Clock
  /** On the monotonic clock. */
  #refreshAt = -Infinity

  constructor({
    metadata,
    clock,
  }: {
    readonly metadata: Pick<MetadataFollower, 'state' | 'refresh'>
    readonly clock: Clock
  }) {
    this.#metadata = metadata
    this.#clock = clock
  }

  /** Returns `undefined`, without a promise, if no group is missing. */
  warningsFor(request: ProduceRequest): Promise<readonly PublishWarning[]> | undefined {
    return this.#missing(request) && this.#confirm(request)
  }

  async #confirm(request: ProduceRequest): Promise<readonly PublishWarning[]> {
    if (this.#clock.monotonic() >= this.#refreshAt) {
      this.#refreshAt = this.#clock.monotonic() + REFRESH.everyMs
      await endedWithin([this.#metadata.refresh()], REFRESH.waitMs)
    }
    return Array.from(this.#missing(request) ?? [], (group) => ({
      code: 'DEDUP_GROUP_NOT_FOUND',
      message: `Topic ${request.topic} has no group ${group}. Duplicates of its unique jobs are dropped until that group exists and has finished them. Check the name of the dedup group, or start its first worker.`,
    }))
  }

  #missing({ topic, messages }: ProduceRequest): ReadonlySet<string> | undefined {
    let missing: Set<string> | undefined
    let checked = UNNAMED_GROUP
    for (const { dedupGroup: group } of messages) {
      if (group === undefined || group === UNNAMED_GROUP || group === checked || missing?.has(group) === true)
        continue
      checked = group
      if (awaitedGroups(this.#metadata.state, topic, group).size > 0) continue
      if ((missing ??= new Set()).add(group).size === WARNINGS_MAX) break
    }
    return missing
  }
}
