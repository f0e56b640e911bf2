import type { JobOutcome } from '../consumer/outcome-line.js'

/** How long the result of a job that was discarded with its ack stays readable. */
export const DISCARDED_RESULT_MS = 60_000
/** The most memory for those results in one partition. */
const DISCARDED_RESULT_BYTES_MAX = 16 * 1024 * 1024

/** The memory of a result apart from its strings. */
const RESULT_BYTES = 256
/** The size and the time span at which a generation stops taking results. Either limit suffices. */
const OPEN_BYTES_MAX = 256 * 1024
const OPEN_MS_MAX = 5000

export interface DiscardedResult {
  /** The request that had leased the job. */
  readonly requestId: string
  readonly outcome: JobOutcome
}

/** Results that are freed together. */
interface Generation {
  readonly oldestAt: number
  newestAt: number
  bytes: number
  /** By consumer id, and then by offset. */
  readonly results: Map<number, Map<number, DiscardedResult>>
}

/**
 * The newest results of a partition's jobs that were discarded with their acks, for the clients that wait for them. Every
 * replica keeps them, so that they outlast a failover. A restart loses them, so the state machine never reads them.
 */
export class DiscardedResults {
  /** Oldest first. */
  readonly #generations: Generation[] = []
  #bytes = 0

  get bytes(): number {
    return this.#bytes
  }

  /** @param now the leader's time, in milliseconds since the epoch */
  get(consumerId: number, offset: number, now: number): DiscardedResult | undefined {
    for (let i = this.#generations.length - 1; i >= 0; i--) {
      const result = this.#generations[i]!.results.get(consumerId)?.get(offset)
      if (result !== undefined) return now - result.outcome.at <= DISCARDED_RESULT_MS ? result : undefined
    }
    return undefined
  }

  add(consumerId: number, results: readonly DiscardedResult[]): void {
    for (const result of results) {
      const { offset, at, text, progress } = result.outcome
      const generation = this.#openAt(at)
      const bytes = RESULT_BYTES + text.length + progress.length
      if (!generation.results.has(consumerId)) generation.results.set(consumerId, new Map())
      generation.results.get(consumerId)!.set(offset, result)
      generation.newestAt = at
      generation.bytes += bytes
      this.#bytes += bytes
    }
    this.free(results[0]?.outcome.at ?? 0, DISCARDED_RESULT_BYTES_MAX)
  }

  /**
   * Drops a consumer's results from an offset on, because a seek replays their jobs. `bytes` still includes them until
   * their generation is freed.
   */
  forget(consumerId: number, from: number): void {
    for (const { results } of this.#generations)
      for (const offset of results.get(consumerId)?.keys() ?? [])
        if (offset >= from) results.get(consumerId)!.delete(offset)
  }

  /** Frees the expired results, and then the oldest ones beyond `bytesMax`. */
  free(now: number, bytesMax: number): void {
    while (this.#bytes > bytesMax || now - (this.#generations[0]?.newestAt ?? now) > DISCARDED_RESULT_MS)
      this.#bytes -= this.#generations.shift()!.bytes
  }

  #openAt(at: number): Generation {
    const last = this.#generations.at(-1)
    if (last !== undefined && last.bytes < OPEN_BYTES_MAX && at - last.oldestAt < OPEN_MS_MAX) return last
    const generation = { oldestAt: at, newestAt: at, bytes: 0, results: new Map() }
    this.#generations.push(generation)
    return generation
  }
}
