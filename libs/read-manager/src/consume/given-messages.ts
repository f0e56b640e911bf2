import { isLastDelivery } from '@sluice/domain'

/** What a round gives a reader, as far as it matters for what the reader is given next. */
export class GivenMessages {
  readonly #deliveriesMax: number
  readonly #counts = new Map<number, number>()
  #hasLast = false

  constructor({ deliveriesMax }: { readonly deliveriesMax: number }) {
    this.#deliveriesMax = deliveriesMax
  }

  /** How many messages there are of each partition, by its group. */
  get counts(): ReadonlyMap<number, number> {
    return this.#counts
  }

  /** True when a message is delivered for the last time: its reader is to have no others. */
  get hasLast(): boolean {
    return this.#hasLast
  }

  /** @param deliveries of the message, this one included */
  add(groupId: number, deliveries: number): void {
    this.#counts.set(groupId, (this.#counts.get(groupId) ?? 0) + 1)
    if (isLastDelivery(deliveries, this.#deliveriesMax)) this.#hasLast = true
  }
}
