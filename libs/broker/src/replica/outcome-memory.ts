import type { Stores } from '@sluice/persistence'

/** The flushed outcomes that a leader keeps in memory per consumer, for clients that wait for them. */
export const RECENT_OUTCOME_BYTES_MAX = 2 * 1024 * 1024

/**
 * How many unflushed outcomes stop each kind of work, in multiples of the limit. Deliveries stop first, so that the jobs
 * in flight can still store their results. Followers cannot reject entries, so they leave them in the log.
 */
const SHARES = { lease: 0.5, acknowledge: 1, apply: 3 } as const

export type OutcomeWork = keyof typeof SHARES

/** Counts the unflushed outcomes of all of a broker's replicas. Flushed ones are read from `store`. */
export class OutcomeMemory {
  readonly store: Pick<Stores['outcomes'], 'read'>
  readonly #bytesMax: number
  readonly #byReplica = new Map<object, number>()
  /** A flush can end after its replica was closed. */
  readonly #closed = new WeakSet()
  #unflushedBytes = 0
  #freed: PromiseWithResolvers<void> | undefined

  constructor(parts: { readonly store: Pick<Stores['outcomes'], 'read'>; readonly bytesMax: number }) {
    this.store = parts.store
    this.#bytesMax = parts.bytesMax
  }

  isFullFor(work: OutcomeWork): boolean {
    return this.#unflushedBytes > this.#bytesMax * SHARES[work]
  }

  /** Resolves when a replica next has fewer unflushed outcomes. */
  freed(): Promise<void> {
    this.#freed ??= Promise.withResolvers()
    return this.#freed.promise
  }

  /** Resolves once there is room to apply entries, or the replica has no unflushed outcomes. */
  async roomToApply(replica: object): Promise<void> {
    while (this.isFullFor('apply') && this.#byReplica.has(replica)) await this.freed()
  }

  forget(replica: object): void {
    this.report(replica, 0)
    this.#closed.add(replica)
  }

  report(replica: object, unflushedBytes: number): void {
    if (this.#closed.has(replica)) return
    const added = unflushedBytes - (this.#byReplica.get(replica) ?? 0)
    this.#unflushedBytes += added
    if (unflushedBytes === 0) this.#byReplica.delete(replica)
    else this.#byReplica.set(replica, unflushedBytes)
    if (added >= 0) return
    this.#freed?.resolve()
    this.#freed = undefined
  }
}
