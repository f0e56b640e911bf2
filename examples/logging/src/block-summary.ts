import { LEVELS } from './level.js'
import { type Filter, type LogRecord, matchesService } from './record.js'

/** A block with more services than this may match any service. */
const SERVICES_MAX = 200

/** The times, levels and services in a block of records, by which a search can skip the block. */
export class BlockSummary {
  #earliest = Infinity
  #latest = -Infinity
  #severityMax = 0
  readonly #services = new Set<string>()

  add({ timestamp, level, service }: LogRecord): void {
    this.#earliest = Math.min(this.#earliest, timestamp)
    this.#latest = Math.max(this.#latest, timestamp)
    this.#severityMax = Math.max(this.#severityMax, LEVELS.indexOf(level))
    if (this.#services.size <= SERVICES_MAX) this.#services.add(service)
  }

  /** Returns false only if no record of the block matches the filter. */
  mayMatch(filter: Filter): boolean {
    const { level = 'debug', from = 0, until = Infinity } = filter
    if (this.#latest < from || this.#earliest >= until || this.#severityMax < LEVELS.indexOf(level))
      return false
    return (
      this.#services.size > SERVICES_MAX || [...this.#services].some((name) => matchesService(filter, name))
    )
  }
}
