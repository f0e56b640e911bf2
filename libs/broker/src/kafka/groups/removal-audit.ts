import { endedWithin, systemClock } from '@sluice/foundation'
import type { RemovalCause } from '@sluice/kafka-groups'
import type { KafkaParts } from '../kafka-parts.js'

type Parts = Pick<KafkaParts, 'brokerId' | 'source' | 'topics' | 'clock' | 'logger'>

/** The minimum time between two audit events of a broker with the same cause. */
const INTERVAL_MS = 60_000
const CLOSE_MS = 1000
const NAMES_MAX = 5
const NAME_LENGTH_MAX = 80

interface Removals {
  readonly count: number
  readonly names: readonly string[]
}

/** Logs every group that is evicted or expires. The audit trail gets the first at once, and later ones as summaries. */
export class RemovalAudit {
  readonly #parts: Parts
  readonly #pending = new Map<RemovalCause, Removals>()
  readonly #pauses = new Map<RemovalCause, NodeJS.Timeout>()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  add(cause: RemovalCause, groups: readonly string[]): void {
    this.#parts.logger.info({ cause, groups }, 'removed idle Kafka groups')
    this.#keep(cause, { count: groups.length, names: groups })
    if (!this.#pauses.has(cause)) void this.#record(cause)
  }

  /** Records the pending summaries, unless the metadata has no leader any more. */
  async close(): Promise<void> {
    const recordings = [...this.#pending.keys()].map((cause) => this.#record(cause))
    await endedWithin(recordings, CLOSE_MS)
    for (const timer of this.#pauses.values()) systemClock.clearTimeout(timer)
  }

  #keep(cause: RemovalCause, more: Removals): void {
    const { count, names } = this.#pending.get(cause) ?? { count: 0, names: [] }
    this.#pending.set(cause, {
      count: count + more.count,
      names: [...names, ...more.names].slice(0, NAMES_MAX),
    })
  }

  async #record(cause: RemovalCause): Promise<void> {
    const { brokerId, topics, clock, logger } = this.#parts
    const removals = this.#pending.get(cause)
    this.#pending.delete(cause)
    systemClock.clearTimeout(this.#pauses.get(cause))
    this.#pauses.delete(cause)
    if (removals === undefined) return
    this.#pauses.set(cause, systemClock.setTimeout(() => void this.#record(cause), INTERVAL_MS).unref())
    try {
      await topics.propose({
        kind: 'note-removed-groups',
        at: clock.now(),
        cause,
        reason: reasonOf(removals),
        by: `broker ${brokerId}`,
      })
    } catch (err) {
      logger.warn({ err }, 'could not record removed Kafka groups in the audit trail')
      this.#keep(cause, removals)
    }
  }
}

function reasonOf({ count, names }: Removals): string {
  // JSON escapes control characters, which PostgreSQL and terminals must not receive.
  const shown = names.map((name) => {
    const json = JSON.stringify(name)
    return json.length <= NAME_LENGTH_MAX ? json : `${json.slice(0, NAME_LENGTH_MAX).toWellFormed()}…"`
  })
  const rest = count > names.length ? ` and ${count - names.length} more` : ''
  return `deleted the offsets of ${shown.join(', ')}${rest}`
}
