import type { ConsumerLeases } from '@sluice/partition'
import type { PartitionLeader } from '../replica/partition-replica.js'

/**
 * Tracks the unfinished jobs of a partition that still have a dead letter, as after a seek back, during one leader's term.
 * The ack of such a job stores an outcome. An ordinary ack can become `unknown`, and the dead letter would then make the
 * job failed again.
 */
export class OpenFailures {
  readonly #leader: PartitionLeader
  /** For all consumers together, so that it also covers one that is taking over. */
  #offsets: readonly ReadonlySet<number>[] = []
  /** Any job before this offset may be one, until a check has run since the election or the last seek. */
  #uncheckedTo: number
  #seekCount = 0
  /** For each consumer that has such jobs, its progress when the last check began. */
  #progress: ReadonlyMap<number, string> = new Map()
  #checkedAt = 0

  constructor(leader: PartitionLeader, hasLetters: () => boolean) {
    const uncheckedTo = (): number => (hasLetters() ? leader.projection.nextOffset : 0)
    this.#leader = leader
    this.#uncheckedTo = uncheckedTo()
    leader.projection.onReopen((_consumerId, _offset, cause) => {
      if (cause !== 'set') return
      this.#seekCount++
      this.#uncheckedTo = uncheckedTo()
    })
  }

  get isEmpty(): boolean {
    return this.#offsets.length === 0 && this.#uncheckedTo === 0
  }

  has(offset: number): boolean {
    return this.#offsets.some((offsets) => offsets.has(offset))
  }

  isUnchecked(offset: number): boolean {
    return offset < this.#uncheckedTo
  }

  /** Returns true if one of a consumer's jobs may have ended since the last check, and before the time `before`. */
  mayHaveEnded(consumerId: number, before = Infinity): boolean {
    const progress = this.#progress.get(consumerId)
    if (progress === undefined || before < this.#checkedAt) return false
    return progress !== progressOf(this.#leader.proposedLeases(consumerId))
  }

  /** Returns the function that records what the check has found, by consumer id. */
  beginCheck(consumerIds: readonly number[]): (found: ReadonlyMap<number, ReadonlySet<number>>) => void {
    const { consumers, appendTime } = this.#leader.replica
    const seekCount = this.#seekCount
    const progress = consumerIds.map((id) => [id, progressOf(consumers.leases(id))] as const)
    return (found) => {
      this.#offsets = [...found.values()].filter(({ size }) => size > 0)
      this.#progress = new Map(progress.filter(([id]) => found.get(id)!.size > 0))
      this.#checkedAt = appendTime
      if (seekCount === this.#seekCount) this.#uncheckedTo = 0
    }
  }
}

/** Returns a string that changes whenever a job ends. */
function progressOf({ cursor, outcomeLog, counts }: ConsumerLeases): string {
  const unfinishedCount = counts.ready + counts.leased + counts.blocked + counts['backing-off']
  return [cursor, unfinishedCount, outcomeLog?.summary.next].join()
}
