/** Consumers and partitions remembered; what is forgotten is read again. */
const KNOWN_MAX = 10_000

/** The latest time of a message that each consumer was given, by partition. It tells which messages come late. */
export class DeliveredTimes {
  readonly #newest = new Map<string, number>()

  get(groupId: number, consumerId: number): number | undefined {
    return this.#newest.get(`${groupId}/${consumerId}`)
  }

  /** Never an earlier time than before. */
  delivered(groupId: number, consumerId: number, time: number): void {
    const key = `${groupId}/${consumerId}`
    const known = this.#newest.get(key) ?? 0
    this.#newest.delete(key)
    this.#newest.set(key, Math.max(known, time))
    if (this.#newest.size > KNOWN_MAX) this.#newest.delete(this.#newest.keys().next().value!)
  }

  /** The consumer goes on elsewhere: what it was given before is not behind it any more. */
  moved(groupId: number, consumerId: number): void {
    this.#newest.set(`${groupId}/${consumerId}`, 0)
  }
}
