import { backoffMs, type Clock, delay } from '@sluice/foundation'
import type { StrictSequence } from '@sluice/partition'
import { type BatchResult, isOutOfOrder, type Moved, NOT_LEADER, type Proposal } from '../apis/batch-store.js'
import { LEADER_BACKOFF, LEADER_WAIT_MS } from './forward-times.js'

export interface QueuedBatch {
  /** As the client sent them. */
  readonly records: Uint8Array
  readonly acks: number
  readonly producer: StrictSequence
  /** Once it is aborted, the client has given the batch up, and may have sent later ones elsewhere. */
  readonly signal: AbortSignal | undefined
  readonly proposal?: Proposal | undefined
}

/** A batch without a result was not attempted. `unavailable` means that further attempts are pointless. */
export type Attempt = readonly (BatchResult | Moved)[] | 'unavailable'

interface Parts {
  /** Sends batches to the partition's current leader, once. */
  readonly send: (batches: readonly QueuedBatch[]) => Promise<Attempt>
  readonly onIdle: () => void
  readonly clock: Pick<Clock, 'monotonic'>
}

interface Entry {
  readonly place: number
  batch: QueuedBatch
  readonly result: PromiseWithResolvers<BatchResult>
}

/** One attempt has at most this size, unless its only batch is larger. */
const ATTEMPT_BYTES_MAX = 1024 * 1024
/** Room for what accompanies a batch, apart from its transactional id. */
const OVERHEAD_BYTES = 512

/**
 * Keeps one connection's batches for one partition in order while its leader moves. Forwarding begins once every local
 * proposal has its outcome, and has one attempt in flight, which carries all batches that have queued up.
 */
export class ForwardQueue {
  readonly #parts: Parts
  /** In the order of arrival. Includes the attempt in flight. */
  #waiting: Entry[] = []
  #localCount = 0
  #nextPlace = 0
  #isSending = false
  #last: Promise<unknown> = Promise.resolve()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** While this is true, a new batch must not be proposed locally, because it would overtake the waiting ones. */
  get isForwarding(): boolean {
    return this.#waiting.length > 0
  }

  /** Settles when the newest batch has its result. */
  get last(): Promise<unknown> {
    return this.#last
  }

  /** @param local the outcome of the batch's proposal, if this broker has proposed it */
  add(batch: QueuedBatch, local?: Promise<BatchResult | Moved>): Promise<BatchResult> {
    const place = this.#nextPlace++
    const result = local === undefined ? this.#enqueue(place, batch) : this.#follow(place, batch, local)
    this.#last = result
    this.#advance()
    return result
  }

  async #follow(
    place: number,
    batch: QueuedBatch,
    local: Promise<BatchResult | Moved>,
  ): Promise<BatchResult> {
    let result: BatchResult | Promise<BatchResult>
    this.#localCount++
    try {
      const outcome = await local
      if ('isMoved' in outcome) result = this.#enqueue(place, { ...batch, proposal: outcome.proposal })
      else result = isOutOfOrder(outcome) && this.isForwarding ? this.#enqueue(place, batch) : outcome
    } finally {
      this.#localCount--
      this.#advance()
    }
    return result
  }

  #enqueue(place: number, batch: QueuedBatch): Promise<BatchResult> {
    const entry = { place, batch, result: Promise.withResolvers<BatchResult>() }
    this.#waiting.splice(this.#waiting.findLastIndex((other) => other.place < place) + 1, 0, entry)
    return entry.result.promise
  }

  #advance(): void {
    if (this.#isSending || this.#localCount > 0) return
    if (this.isForwarding) void this.#sendAll()
    else this.#parts.onIdle()
  }

  async #sendAll(): Promise<void> {
    const { clock } = this.#parts
    this.#isSending = true
    try {
      let progressAt = clock.monotonic()
      for (let retries = 0; this.#dropAbandoned();) {
        const outcome = await this.#attempt()
        if (outcome === 'progress') [progressAt, retries] = [clock.monotonic(), 0]
        else if (outcome === 'unavailable' || clock.monotonic() - progressAt >= LEADER_WAIT_MS) break
        else await delay(backoffMs(retries++, LEADER_BACKOFF))
      }
      for (const { result } of this.#waiting.splice(0)) result.resolve(NOT_LEADER)
    } catch (error) {
      for (const { result } of this.#waiting.splice(0)) result.reject(error)
    }
    this.#isSending = false
    this.#advance()
  }

  /** Returns true if any batch remains. */
  #dropAbandoned(): boolean {
    this.#waiting = this.#waiting.filter(({ batch, result }) => {
      if (batch.signal?.aborted === true) result.resolve(NOT_LEADER)
      return batch.signal?.aborted !== true
    })
    return this.isForwarding
  }

  async #attempt(): Promise<'progress' | 'stalled' | 'unavailable'> {
    let sizeBytes = 0
    const end = this.#waiting.findIndex(({ batch: { records, producer } }, i) => {
      sizeBytes += records.length + OVERHEAD_BYTES + (producer.transactionalId?.length ?? 0)
      return i > 0 && sizeBytes > ATTEMPT_BYTES_MAX
    })
    const entries = this.#waiting.slice(0, end < 0 ? undefined : end)
    const outcomes = await this.#parts.send(entries.map(({ batch }) => batch))
    if (outcomes === 'unavailable') return outcomes
    const finished = new Set<Entry>()
    for (const [i, outcome] of outcomes.entries()) {
      const entry = entries[i]!
      if (!('isMoved' in outcome)) {
        finished.add(entry)
        entry.result.resolve(outcome)
      } else if (outcome.proposal !== undefined) entry.batch = { ...entry.batch, proposal: outcome.proposal }
    }
    this.#waiting = this.#waiting.filter((entry) => !finished.has(entry))
    return finished.size > 0 ? 'progress' : 'stalled'
  }
}
