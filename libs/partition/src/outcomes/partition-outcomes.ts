import type { OutcomeChange, OutcomeDelta } from './outcome-window.js'
import { RecentOutcomes } from './recent-outcomes.js'

/** The `RecentOutcomes` of a partition's consumers. */
export class PartitionOutcomes {
  readonly #byConsumer = new Map<number, RecentOutcomes>()
  #pendingBytes = 0
  #flushingBytes = 0

  /** The size of the changes since the last `drain`. */
  get pendingBytes(): number {
    return this.#pendingBytes
  }

  get unflushedBytes(): number {
    return this.#pendingBytes + this.#flushingBytes
  }

  get(consumerId: number): RecentOutcomes | undefined {
    return this.#byConsumer.get(consumerId)
  }

  all(): Iterable<RecentOutcomes> {
    return this.#byConsumer.values()
  }

  /**
   * Records the changes that one operation has made to a consumer's outcomes.
   * @param keptFrom the new watermarks, if outcomes have expired
   */
  add(consumerId: number, changes: readonly OutcomeChange[], keptFrom: OutcomeDelta['keptFrom']): void {
    const recent = this.#byConsumer.get(consumerId) ?? new RecentOutcomes()
    this.#byConsumer.set(consumerId, recent)
    this.#pendingBytes -= recent.pendingBytes
    for (const change of changes) recent.add(change)
    if (keptFrom !== undefined) recent.expired(keptFrom)
    this.#pendingBytes += recent.pendingBytes
  }

  drain(): readonly OutcomeDelta[] | undefined {
    this.#flushingBytes += this.#pendingBytes
    this.#pendingBytes = 0
    const deltas = Array.from(this.#byConsumer).flatMap(
      ([consumerId, recent]) => recent.drain(consumerId) ?? [],
    )
    return deltas.length === 0 ? undefined : deltas
  }

  /** Records that the database has everything that was drained. */
  flushed(): void {
    this.#flushingBytes = 0
    for (const recent of this.#byConsumer.values()) recent.flushed()
  }

  /**
   * Frees the oldest flushed changes of every consumer.
   * @param bytesMax the size of the flushed changes that each consumer may keep
   */
  freeFlushed(bytesMax: number): void {
    for (const [consumerId, recent] of this.#byConsumer) {
      recent.freeFlushed(bytesMax)
      if (recent.isEmpty) this.#byConsumer.delete(consumerId)
    }
  }
}
