import { systemClock } from '@sluice/foundation'
import {
  byState,
  FINAL_STATES,
  MessageGaps,
  type OffsetSpan,
  type OutcomeChange,
  OutcomeIndex,
  type OutcomeIndexes,
  type PartitionState,
  Tallies,
} from '@sluice/partition'

/** An index is dropped once no count has used it for this long, or up to twice as long. */
export const COUNT_INDEX_IDLE_MS = 10 * 60_000
/** Beyond this many unread ranges, they are joined into one. */
const UNREAD_RANGES_MAX = 256

export interface IndexedConsumer {
  readonly outcomes: OutcomeIndexes
  /** The newest change that the indexes have seen. */
  lastChange: OutcomeChange | undefined
  isUsed: boolean
  /** The task that is extending the indexes. */
  building: Promise<void> | undefined
}

/**
 * What a partition's leader keeps in memory while its jobs are being counted (ADR 88): the offsets without a message,
 * and those of each consumer's outcomes. Counts fill it from the database, and it follows the changes from then on.
 */
export class CountIndex {
  readonly tallies = new Tallies(new MessageGaps())
  /** The ranges whose batches have been replaced since they were searched for gaps. `undefined` before the first search. */
  unread: { from: number; readonly to: number }[] | undefined
  /** The erased offsets of the metadata that were last added to the gaps. */
  erasedRuns: readonly unknown[] | undefined
  /** The task that is searching for gaps. */
  searching: Promise<void> | undefined
  readonly #state: Pick<PartitionState, 'recentOutcomes' | 'consumer'>
  readonly #consumers = new Map<number, IndexedConsumer>()
  readonly #sweep: NodeJS.Timeout
  #isClosed = false

  /** @param onIdle is called after the index has closed itself */
  constructor(state: Pick<PartitionState, 'recentOutcomes' | 'consumer'>, onIdle: () => void) {
    this.#state = state
    this.#sweep = systemClock.setInterval(() => this.#dropIdle(onIdle), COUNT_INDEX_IDLE_MS).unref()
  }

  /** Returns a consumer's indexes, which follow its outcomes as long as `has` is true for them. */
  use(consumerId: number): IndexedConsumer {
    const consumer = this.#consumers.get(consumerId) ?? {
      outcomes: byState((state) => new OutcomeIndex(state)),
      lastChange: this.#state.recentOutcomes?.get(consumerId)?.newest,
      isUsed: true,
      building: undefined,
    }
    consumer.isUsed = true
    this.#consumers.set(consumerId, consumer)
    return consumer
  }

  has(consumerId: number, consumer: IndexedConsumer): boolean {
    return this.#consumers.get(consumerId) === consumer
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Applies the new changes of outcomes. Call it in the turn that has applied their entries, before a flush can free them. */
  follow(): void {
    for (const [consumerId, consumer] of this.#consumers) {
      const recent = this.#state.recentOutcomes?.get(consumerId)
      if (recent === undefined || recent.newest === consumer.lastChange) continue
      const segments = this.#state.consumer(consumerId)?.table?.outcomeLog?.summary.segments
      for (const change of recent.after(consumer.lastChange))
        for (const state of FINAL_STATES) consumer.outcomes[state].apply(change, segments?.[state] ?? [])
      consumer.lastChange = recent.newest
    }
  }

  /** Records that the database has new batches for these offsets. */
  replaced(spans: readonly OffsetSpan[]): void {
    const { unread } = this
    if (unread === undefined) return
    for (const { from, to } of spans) unread.push({ from, to })
    if (unread.length <= UNREAD_RANGES_MAX) return
    const joined = unread.reduce((a, b) => ({ from: Math.min(a.from, b.from), to: Math.max(a.to, b.to) }))
    unread.splice(0, Infinity, joined)
  }

  close(): void {
    this.#isClosed = true
    this.#consumers.clear()
    systemClock.clearInterval(this.#sweep)
  }

  #dropIdle(onIdle: () => void): void {
    for (const [consumerId, consumer] of this.#consumers)
      if (consumer.isUsed) consumer.isUsed = false
      else this.#consumers.delete(consumerId)
    if (this.#consumers.size > 0) return
    this.close()
    onIdle()
  }
}
