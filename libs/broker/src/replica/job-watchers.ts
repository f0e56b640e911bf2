import { BrokerError } from '@sluice/domain'
import { noteLimitReached } from '@sluice/foundation'
import type { CursorOperation } from '@sluice/partition'

/** Per partition. A job counts once for each long poll that names it. */
export const WATCHED_JOBS_MAX = 200_000

/** These change no status, or only final states, which no client waits to leave. */
const UPKEEP: ReadonlySet<CursorOperation['kind']> = new Set([
  'track',
  'evict',
  'open-outcome-log',
  'expire-outcomes',
  'forget-cancelled',
  'forget-marks',
  'inherit-marks',
  'forget-revoked',
])

/** Receives the offset of a job that may have changed. */
type Listener = (offset: number) => void
type ByOffset = Map<number, Set<Listener>>

/** Indexes the long polls for a partition's jobs by offset, so that an ack wakes only those that it concerns. */
export class JobWatchers {
  readonly #byConsumer = new Map<number, ByOffset>()
  #count = 0

  /**
   * Calls `listener` until the returned function is called.
   * @throws BrokerError OVERLOADED
   */
  watch(consumerId: number, offsets: ReadonlySet<number>, listener: Listener): () => void {
    if (this.#count + offsets.size > WATCHED_JOBS_MAX) {
      noteLimitReached({
        name: 'awaited_jobs_per_partition',
        max: WATCHED_JOBS_MAX,
        remedy:
          'Further requests that wait for a job of that partition fail with OVERLOADED. Wait for fewer jobs at once, or add partitions.',
      })
      throw new BrokerError(
        'OVERLOADED',
        `this partition has reached its limit of ${WATCHED_JOBS_MAX} awaited jobs; retry later`,
        { component: 'broker', outcome: 'no' },
      )
    }
    const byOffset = this.#byConsumer.get(consumerId) ?? new Map<number, Set<Listener>>()
    this.#byConsumer.set(consumerId, byOffset)
    this.#count += offsets.size
    for (const offset of offsets)
      byOffset.set(offset, (byOffset.get(offset) ?? new Set<Listener>()).add(listener))
    return () => {
      this.#count -= offsets.size
      for (const offset of offsets) {
        const listeners = byOffset.get(offset)!
        listeners.delete(listener)
        if (listeners.size === 0) byOffset.delete(offset)
      }
      if (this.#byConsumer.get(consumerId)?.size === 0) this.#byConsumer.delete(consumerId)
    }
  }

  isWatching(consumerId: number): boolean {
    return this.#byConsumer.has(consumerId)
  }

  applied(operation: CursorOperation): void {
    const byOffset = this.#byConsumer.get(operation.consumerId)
    if (byOffset === undefined || UPKEEP.has(operation.kind)) return
    if ('messages' in operation) for (const { from, to } of operation.messages) notify(byOffset, from, to)
    else if ('to' in operation) notify(byOffset, operation.from, operation.to)
    else if ('offset' in operation && operation.kind !== 'set')
      notify(byOffset, operation.offset, operation.offset + 1)
    else notify(byOffset, 0, Infinity)
  }

  /** Wakes the long polls of all consumers for the jobs at the offsets [from, to). */
  wake(from: number, to: number): void {
    for (const byOffset of this.#byConsumer.values()) notify(byOffset, from, to)
  }
}

function notify(byOffset: ByOffset, from: number, to: number): void {
  if (to - from <= byOffset.size)
    for (let offset = from; offset < to; offset++)
      for (const listener of byOffset.get(offset) ?? []) listener(offset)
  else
    for (const [offset, listeners] of byOffset)
      if (from <= offset && offset < to) for (const listener of listeners) listener(offset)
}
