import { BrokerError, type PublishRound } from '@sluice/domain'
import { type Clock, delay } from '@sluice/foundation'
import type { ScheduleIndexState } from '@sluice/persistence'
import type { PartitionReplica } from '../replica/partition-replica.js'
import type { ScheduleIndex } from './schedule-index.js'

export const ROUND_WAIT_MS = 2000
const POLL_MS = 20

interface Log {
  readonly replica: PartitionReplica
  readonly index: ScheduleIndex
  /** True if the round has messages that may not be in the topic yet. */
  isUnsent(round: PublishRound | undefined): boolean
  indexedState(): Promise<ScheduleIndexState>
}

/**
 * Waits for the messages of a round to reach their topic. That needs no lock, because a round that is sent or followed by another
 * stays complete. All methods throw the `BrokerError` NOT_LEADER or OVERLOADED.
 */
export class RoundWaits {
  readonly #log: Log
  readonly #clock: Pick<Clock, 'monotonic'>
  /** The first sequence of the last round for which `tryAwaitNewest` has timed out. */
  #stalledSequence: number | undefined

  constructor(log: Log, clock: Pick<Clock, 'monotonic'>) {
    this.#log = log
    this.#clock = clock
  }

  /** Waits until the messages of an indexed round are in the topic. Until then, they cannot be cancelled. */
  async awaitSent(round: PublishRound | undefined): Promise<void> {
    if (round !== undefined && !(await this.#poll(() => this.#isSent(round)))) throw this.#stillPublishing()
  }

  /** Like `awaitSent` for the newest round, but it returns after a timeout. A stalled round delays only the first callers. */
  async tryAwaitNewest(): Promise<void> {
    const { round } = await this.#log.indexedState()
    const sequence = round?.keys[0]?.[1]
    if (sequence === undefined || sequence === this.#stalledSequence) return
    if (!(await this.#poll(() => this.#isSent(round!)))) this.#stalledSequence = sequence
  }

  /** Waits until every committed message that is due by this time is in the topic. */
  async awaitDue(dueAt: number): Promise<void> {
    const { index } = this.#log
    await this.#log.indexedState()
    const isPublished = (): boolean => {
      if (index.state === undefined || index.earliestDueAt <= dueAt) return false
      const { round } = index.state
      return !this.#log.isUnsent(round) || round!.keys[0]![0] > dueAt
    }
    if (!(await this.#poll(isPublished))) throw this.#stillPublishing()
  }

  #isSent(round: PublishRound): boolean {
    // An index that is being rebuilt has an earlier round, and the same messages can be repeated in a later one.
    const indexed = this.#log.index.state?.round
    const newest = indexed !== undefined && indexed.position > round.position ? indexed : round
    return !this.#log.isUnsent(newest) || newest.keys[0]![1] !== round.keys[0]?.[1]
  }

  /** Returns false after a timeout. */
  async #poll(isDone: () => boolean): Promise<boolean> {
    const { replica } = this.#log
    const deadline = this.#clock.monotonic() + ROUND_WAIT_MS
    while (!isDone()) {
      if (!replica.isLeading) throw replica.notLeader()
      if (this.#clock.monotonic() >= deadline) return false
      await delay(POLL_MS)
    }
    return true
  }

  #stillPublishing(): BrokerError {
    return new BrokerError(
      'OVERLOADED',
      `${this.#log.replica.info.name} is still releasing due messages; retry with backoff`,
      { component: 'broker' },
    )
  }
}
