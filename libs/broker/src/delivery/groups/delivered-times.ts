import { consumerKey } from '../ids.js'

/** How many timestamps are cached. An evicted timestamp is recomputed from the stored messages. */
const KNOWN_MAX = 10_000

/** Caches the newest timestamp delivered to each timestamp-ordered consumer in each partition, to detect late messages. */
export class DeliveredTimes {
  readonly #newest = new Map<string, number>()

  get(raftGroupId: number, consumerId: number): number | undefined {
    return this.#newest.get(consumerKey(raftGroupId, consumerId))
  }

  /** Records the timestamp of a delivered message. The cached timestamp never decreases. */
  delivered(raftGroupId: number, consumerId: number, time: number): void {
    const key = consumerKey(raftGroupId, consumerId)
    this.#set(key, Math.max(this.#newest.get(key) ?? 0, time))
  }

  /** Resets a consumer's timestamp after a seek, so that earlier deliveries no longer make messages count as late. */
  moved(raftGroupId: number, consumerId: number): void {
    this.#set(consumerKey(raftGroupId, consumerId), 0)
  }

  #set(key: string, time: number): void {
    this.#newest.delete(key)
    this.#newest.set(key, time)
    if (this.#newest.size > KNOWN_MAX) this.#newest.delete(this.#newest.keys().next().value!)
  }
}
