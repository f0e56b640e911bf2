import { BrokerError, type TopicName } from '@sluice/domain'
import { nextTurn, noteActivity, TurnBudget } from '@sluice/foundation'
import type { PlacedPart } from './part.js'

/** Yields the cost of each step, in small messages. */
export type Placement = Generator<number, readonly PlacedPart[]>

const SLICE_COST = 1000
/** The messages of all waiting requests. It allows twenty requests of the largest size. */
export const WAITING_MAX = 200_000

/** Places a large request in slices. The later requests to its topic wait, so that they keep the order of their arrival. */
export class PlacementQueue {
  readonly #budget = new TurnBudget(SLICE_COST)
  /** Resolves when the topic's newest waiting request has been passed on. */
  readonly #last = new Map<TopicName, Promise<void>>()
  #waitingCount = 0

  /**
   * Calls `store` with the placed parts, synchronously if the request is small and has no predecessor.
   * @throws BrokerError OVERLOADED
   */
  run<Writes>(
    { topic, messages }: { readonly topic: TopicName; readonly messages: readonly unknown[] },
    placement: Placement,
    store: (parts: readonly PlacedPart[]) => Writes | Promise<Writes>,
  ): Writes | Promise<Writes> {
    const previous = this.#last.get(topic)
    const parts = previous === undefined ? placeSlice(placement) : undefined
    if (parts !== undefined) return store(parts)
    if (this.#waitingCount + messages.length > WAITING_MAX)
      throw new BrokerError(
        'OVERLOADED',
        `${this.#waitingCount} messages of large requests are waiting to be placed; retry with backoff`,
        { outcome: 'no' },
      )
    this.#waitingCount += messages.length
    // The wrapper keeps the next request from waiting until this one is stored.
    const passed = this.#finish(placement, previous).then((placed) => ({ writes: store(placed) }))
    const leave = (): void => {
      this.#waitingCount -= messages.length
      if (this.#last.get(topic) === last) this.#last.delete(topic)
    }
    const last = passed.then(leave, leave)
    this.#last.set(topic, last)
    return passed.then(({ writes }) => writes)
  }

  async #finish(placement: Placement, previous: Promise<void> | undefined): Promise<readonly PlacedPart[]> {
    await (previous ?? nextTurn())
    for (let isFirst = previous !== undefined; ; isFirst = false) {
      if (!isFirst) await this.#budget.spend(SLICE_COST)
      noteActivity('placement of a large publish')
      const parts = placeSlice(placement)
      if (parts !== undefined) return parts
    }
  }
}

/** Returns undefined if the placement needs another slice. */
function placeSlice(placement: Placement): readonly PlacedPart[] | undefined {
  for (let cost = 0; cost < SLICE_COST;) {
    const step = placement.next()
    if (step.done === true) return step.value
    cost += step.value
  }
  return undefined
}
