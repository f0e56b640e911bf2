import { BrokerError, UNNAMED_GROUP } from '@sluice/domain'
import type { MetadataState, PartitionInfo } from '@sluice/metadata'
import { DEDUP_KEYS_PER_PARTITION_MAX, type DedupKeys, type HeldKeys } from '@sluice/partition'
import type { CommittedConsumers } from './committed-consumers.js'

/** At this limit, the keys take 200 to 400 MB of memory. */
export const DEDUP_KEYS_PER_BROKER_MAX = 4_000_000
export const TICKETS_PER_BROKER_MAX = 500_000
/** Expired dedup keys stay in memory for this many more milliseconds, in case the next leader's clock is behind. */
const CLOCK_SKEW_MS = 60_000
/** Up to these numbers of keys, an expired key is kept while its job is unfinished, so that the job can be found. */
const FINDABLE_MAX = { partition: 100_000, broker: 1_000_000 }

interface KeyHolder {
  readonly info: PartitionInfo
  readonly dedupKeys: DedupKeys
  readonly heldKeys: HeldKeys
  readonly consumers: Pick<CommittedConsumers, 'unread'>
}

/** Evicts held keys, for a partition's leader that is about to add `count` of them. */
export interface KeyEvictor {
  /** Starts an eviction in the background, if one is due. */
  start(raftGroupId: number, count: number): void
  /** Resolves with false if it could not make room. */
  makeRoom(raftGroupId: number, count: number, limit: 'partition' | 'broker'): Promise<boolean>
}

export interface DedupKeyPolicyParts {
  /** Returns the topic's deduplication window, or `undefined` while this broker does not know the topic or the time. */
  readonly windowMsOf: (topic: string, ignoresJumpBack?: boolean) => number | undefined
  readonly metadata: () => MetadataState
  readonly replicas: () => Iterable<KeyHolder>
  readonly evictor?: () => KeyEvictor
  readonly warn?: (message: string) => void
}

/** Decides when the dedup keys of a broker's replicas expire, and limits their number. */
export class DedupKeyPolicy {
  readonly #parts: DedupKeyPolicyParts
  readonly #brokerKeysMax: number

  constructor(parts: DedupKeyPolicyParts, brokerKeysMax = DEDUP_KEYS_PER_BROKER_MAX) {
    this.#parts = parts
    this.#brokerKeysMax = brokerKeysMax
  }

  /** Dedup keys that were appended at or before the returned time have expired. */
  expiredAt({ topic }: PartitionInfo, now: number): number {
    return now - (this.#parts.windowMsOf(topic) ?? Infinity)
  }

  /** Like `expiredAt`, for a lookup. A jump back that is in doubt delays only the removal of keys. */
  windowStart({ topic }: PartitionInfo, dedupTime: number): number {
    return dedupTime - (this.#parts.windowMsOf(topic, true) ?? Infinity)
  }

  get metadata(): MetadataState {
    return this.#parts.metadata()
  }

  get evictor(): KeyEvictor | undefined {
    return this.#parts.evictor?.()
  }

  warnOfMissingGroup({ name }: PartitionInfo, group: string): void {
    const missing =
      group === UNNAMED_GROUP ? "the topic's first group" : `group ${group}, which does not exist`
    this.#parts.warn?.(
      `Unique jobs or ticks in ${name} are waiting for ${missing}. Their duplicates and later ticks are dropped. Start a worker, or check the group's name.`,
    )
  }

  total(table: 'dedupKeys' | 'heldKeys'): number {
    let total = 0
    for (const replica of this.#parts.replicas()) total += replica[table].size
    return total
  }

  /** Returns false if it has removed `countMax` dedup keys, and more are due. */
  removeExpired(
    { info, dedupKeys, heldKeys, consumers }: KeyHolder,
    now: number,
    countMax = Infinity,
    dedupTime = now,
  ): boolean {
    let from = Infinity
    for (const id of dedupKeys.size === 0 ? [] : this.metadata.consumersOf(info.topic)) {
      const { ack, groupName } = this.metadata.consumer(id)!
      if (ack === 'each' && groupName !== undefined) from = Math.min(from, consumers.unread(id).from)
    }
    const hasRoom = from < Infinity && this.total('dedupKeys') <= FINDABLE_MAX.broker
    const kept = { from, sizeMax: hasRoom ? FINDABLE_MAX.partition : 0 }
    if (!dedupKeys.expire(this.expiredAt(info, dedupTime) - CLOCK_SKEW_MS, kept, countMax)) return false
    const { tickets } = heldKeys
    if (tickets.size === 0) return true
    heldKeys.expireTickets(dedupKeys.firstOffset, { now, expiredAt: this.expiredAt(info, now) })
    let ticketCount = 0
    for (const replica of this.#parts.replicas()) ticketCount += replica.heldKeys.tickets.size
    if (ticketCount > TICKETS_PER_BROKER_MAX)
      tickets.shrinkTo(Math.ceil((tickets.size * TICKETS_PER_BROKER_MAX) / ticketCount))
    return true
  }

  /**
   * Checks that the partition and the broker have room for more dedup keys.
   * @param count the number of new keys, plus the keys that uncommitted batches may contain
   * @throws BrokerError OVERLOADED, because evicting a key within its window would let a duplicate through
   */
  checkRoom({ info, dedupKeys }: KeyHolder, count: number, now: number): void {
    if (this.#exceededBound(info, dedupKeys, count) === undefined) return
    dedupKeys.expire(this.expiredAt(info, now))
    const bound = this.#exceededBound(info, dedupKeys, count)
    if (bound === undefined) return
    throw new BrokerError(
      'OVERLOADED',
      `${bound}. Retry when some have expired, or shorten dedup_window_ms of topic ${info.topic}`,
      { component: 'broker', outcome: 'no' },
    )
  }

  #exceededBound({ name }: PartitionInfo, dedupKeys: DedupKeys, count: number): string | undefined {
    if (dedupKeys.size + count > DEDUP_KEYS_PER_PARTITION_MAX)
      return `${name} has reached its limit of ${DEDUP_KEYS_PER_PARTITION_MAX} dedup keys`
    return this.total('dedupKeys') + count > this.#brokerKeysMax
      ? `the broker that leads ${name} has reached its limit of ${this.#brokerKeysMax} dedup keys`
      : undefined
  }
}
