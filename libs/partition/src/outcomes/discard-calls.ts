/** Per partition. */
export const DISCARD_CALLS_MAX = 2000

/**
 * The calls that have discarded a partition's jobs most recently, for the requests that are resent. Every replica keeps
 * them, so that they outlast a failover. A restart loses them, so the state machine never reads them.
 */
export class DiscardCalls {
  /** By consumer id and offset, oldest first. */
  readonly #callIds = new Map<string, number>()

  get(consumerId: number, offset: number): number | undefined {
    return this.#callIds.get(`${consumerId}/${offset}`)
  }

  add(consumerId: number, offset: number, callId: number): void {
    const key = `${consumerId}/${offset}`
    this.#callIds.delete(key)
    this.#callIds.set(key, callId)
    if (this.#callIds.size > DISCARD_CALLS_MAX) this.#callIds.delete(this.#callIds.keys().next().value!)
  }
}
