import {
  BrokerError,
  CANCELLED_TO,
  cancelledAtFor,
  type CancelledFor,
  GROUP_CANCELLATIONS_MAX,
  type ScheduledKey,
} from '@sluice/domain'
import type { ScheduleChanges } from '@sluice/partition'
import type { PartlyCancelled, ScheduleIndexState } from '@sluice/persistence'
import type { SchedulingParts } from './scheduling-parts.js'

const SEARCHED_AT_ONCE = 20_000

/** A job that a group has cancelled for itself. `rank` orders it among the records of cancelled jobs. */
export interface GroupCancellation {
  readonly key: ScheduledKey
  readonly rank: ScheduledKey
  readonly at: number
}

/** Tracks the indexed messages that have a `cancelledFor`, for counts and lists. The messages hold the fact itself. */
export class GroupCancellations {
  readonly #parts: Pick<SchedulingParts, 'messages'>
  readonly #bySequence = new Map<number, PartlyCancelled>()
  readonly #sequencesByName = new Map<string, number>()
  #count = 0

  constructor(parts: Pick<SchedulingParts, 'messages'>) {
    this.#parts = parts
  }

  /** A job counts once for each group that has cancelled it. */
  get count(): number {
    return this.#count
  }

  async load(state: ScheduleIndexState): Promise<void> {
    this.#bySequence.clear()
    this.#sequencesByName.clear()
    this.#count = 0
    let from: ScheduledKey | undefined = state.messageCount === 0 ? undefined : [0, 0]
    while (from !== undefined) {
      const page = await this.#parts.messages.partlyCancelled(state, { from, countMax: SEARCHED_AT_ONCE })
      for (const message of page.found) this.#add(message)
      from = page.next
    }
  }

  /** Changes the tracked messages as the index has changed its rows. */
  noteApplied({ publishing, removedNames, published, added }: ScheduleChanges): void {
    if (this.#count > 0) {
      for (const [, sequence] of publishing) {
        const message = this.#remove(sequence)
        if (message !== undefined) this.#add({ ...message, name: undefined })
      }
      for (const name of removedNames) this.#remove(this.#sequencesByName.get(name) ?? -1)
      for (const [, sequence] of published) this.#remove(sequence)
    }
    for (const { dueAt, sequence, name, details } of added.values())
      if (details.cancelledFor !== undefined && !this.#bySequence.has(sequence))
        this.#add({ dueAt, sequence, name, cancelledFor: details.cancelledFor })
  }

  of(sequence: number): CancelledFor | undefined {
    return this.#bySequence.get(sequence)?.cancelledFor
  }

  /** Visits a group's cancelled jobs that are not in a round yet, in no order, and returns their number. */
  forEachWaiting(
    { round }: ScheduleIndexState,
    lineage: readonly number[] | undefined,
    visit?: (cancellation: GroupCancellation) => void,
  ): number {
    if (lineage === undefined || this.#count === 0) return 0
    const publishing = new Set(round?.keys.map(([, sequence]) => sequence))
    let count = 0
    for (const { dueAt, sequence, cancelledFor } of this.#bySequence.values()) {
      const at = cancelledAtFor(cancelledFor, lineage)
      if (at === undefined || publishing.has(sequence)) continue
      count++
      visit?.({ key: [dueAt, sequence], rank: [CANCELLED_TO - at, sequence], at })
    }
    return count
  }

  /** @throws BrokerError JOB_LIMIT */
  checkRoom(addedCount: number): void {
    if (addedCount > 0 && this.#count + addedCount > GROUP_CANCELLATIONS_MAX)
      throw new BrokerError(
        'JOB_LIMIT',
        `the topic would exceed its limit of ${GROUP_CANCELLATIONS_MAX} delayed jobs that a group has cancelled for itself alone; cancel them for all groups, or wait until some are due`,
        { component: 'broker', outcome: 'no' },
      )
  }

  #add(message: PartlyCancelled): void {
    this.#bySequence.set(message.sequence, message)
    if (message.name !== undefined) this.#sequencesByName.set(message.name, message.sequence)
    this.#count += Object.keys(message.cancelledFor).length
  }

  #remove(sequence: number): PartlyCancelled | undefined {
    const message = this.#bySequence.get(sequence)
    if (message === undefined) return undefined
    this.#bySequence.delete(sequence)
    if (message.name !== undefined) this.#sequencesByName.delete(message.name)
    this.#count -= Object.keys(message.cancelledFor).length
    return message
  }
}
