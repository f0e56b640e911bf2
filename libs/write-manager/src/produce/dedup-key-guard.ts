import type { PartitionClient } from '@sluice/broker-client'
import { BrokerError } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import type { PlacedPart, Placing } from './message-partitioner.js'
import { asDuplicate, storedEarlier, type StoredPart, type Storing } from './stored-part.js'

export interface DedupKeyGuardParts {
  readonly client: Pick<PartitionClient, 'findDedupKeys'>
  readonly clock: Clock
  readonly timeoutMs: number
}

/** The partition of the first message with each dedup key, by the key's hash. */
type Homes = ReadonlyMap<string, Pick<PlacedPart, 'partition'>>

/** Each dedup key is looked up in each partition. Larger searches run in steps, so that other requests can run too. */
const LOOKUPS_AT_ONCE = 64_000

/**
 * Deduplicates messages by `dedup_key` across a whole topic. A partition rejects a `dedup_key` that it has already
 * stored, but a duplicate with another message key goes to another partition. So the other partitions are searched
 * first, and requests that share a `dedup_key` are serialised.
 */
export class DedupKeyGuard {
  readonly #parts: DedupKeyGuardParts
  /**
   * The locks on dedup keys, by topic and key hash. Each promise resolves when the request that holds the lock has
   * finished.
   */
  readonly #locks = new Map<string, Promise<void>>()

  constructor(parts: DedupKeyGuardParts) {
    this.#parts = parts
  }

  /**
   * Stores a produce request's messages, except those whose `dedup_key` the topic already has. `send` is called for
   * each remaining part (messages for one partition), in order and in one turn of the event loop.
   * @returns once every part is stored or has failed
   * @throws BrokerError if the search for duplicates fails, in which case nothing was sent
   */
  store(
    placing: Placing,
    parts: readonly PlacedPart[],
    send: (part: PlacedPart) => Promise<StoredPart>,
  ): Promise<readonly Storing[]> {
    const firstOfKey = new Map<string, PlacedPart>()
    for (const part of parts) {
      const { keyHash } = part.identity
      if (keyHash !== undefined && !firstOfKey.has(keyHash)) firstOfKey.set(keyHash, part)
    }
    return this.withKeys(placing, firstOfKey, (known) =>
      parts.map((part) => {
        const { keyHash } = part.identity
        if (keyHash === undefined) return { part, stored: send(part) }
        const { at, hold } = firstOfKey.get(keyHash)!.identity
        const original = known.get(keyHash)
        if (original !== undefined)
          return { part, stored: original.then((one) => asDuplicate(one, hold?.dueAt ?? at)) }
        const stored = send(part)
        known.set(keyHash, stored)
        return { part, stored }
      }),
    )
  }

  /** Locks dedup keys, and calls `store` with those that other partitions have. Returns and throws like `store`. */
  async withKeys(
    placing: Placing,
    firstOfKey: Homes,
    store: (known: Map<string, Promise<StoredPart>>) => readonly Storing[],
  ): Promise<readonly Storing[]> {
    const unlock = await this.#lock(Array.from(firstOfKey.keys(), (hash) => `${placing.topic.name}/${hash}`))
    try {
      const storing = store(await this.#findElsewhere(placing, firstOfKey))
      await Promise.allSettled(storing.map(({ stored }) => Promise.resolve(stored)))
      return storing
    } finally {
      unlock()
    }
  }

  /**
   * Locks all dedup keys of a request at once, so that requests cannot deadlock.
   * @returns a function that releases the locks
   */
  async #lock(names: readonly string[]): Promise<() => void> {
    const { clock, timeoutMs } = this.#parts
    const deadline = clock.monotonic() + timeoutMs
    for (;;) {
      const held = names.find((name) => this.#locks.has(name))
      if (held === undefined) break
      if (clock.monotonic() > deadline)
        throw new BrokerError('TIMEOUT', `waited ${timeoutMs} ms for requests with the same dedup_key`, {
          outcome: 'no',
        })
      await this.#locks.get(held)
    }
    let wake: () => void
    const released = new Promise<void>((resolve) => (wake = resolve))
    for (const name of names) this.#locks.set(name, released)
    return () => {
      for (const name of names) this.#locks.delete(name)
      wake()
    }
  }

  /** Searches the schedule log, and the partitions other than each message's own. Returns the stored positions by key hash. */
  async #findElsewhere(
    { topic, identity, scheduleLog }: Placing,
    firstOfKey: Homes,
  ): Promise<Map<string, Promise<StoredPart>>> {
    const { client, timeoutMs } = this.#parts
    const found = new Map<string, Promise<StoredPart>>()
    const hashes = [...firstOfKey.keys()]
    const homes = Array.from(firstOfKey.values(), ({ partition }) =>
      partition === scheduleLog ? undefined : partition,
    )
    // Encoding the hashes once is much cheaper than omitting each partition's own.
    const packed = Buffer.from(hashes.join(''), 'hex')
    const search = async (partition: PartitionInfo): Promise<void> => {
      if (homes.every((home) => home === partition)) return
      const outcomes = await client.findDedupKeys(partition.groupId, packed, { timeoutMs })
      outcomes.forEach((outcome, i) => {
        if (outcome.kind === 'stored' && homes[i] !== partition)
          found.set(hashes[i]!, Promise.resolve(storedEarlier(partition, outcome)))
      })
    }
    try {
      // A key leaves the schedule log only after its message is in the topic, so this order cannot miss it.
      if (scheduleLog !== undefined) await search(scheduleLog)
      const partitions = topic.partitions.slice(0, topic.keyPartitions)
      const atOnce = Math.ceil(LOOKUPS_AT_ONCE / firstOfKey.size)
      while (partitions.length > 0) await Promise.all(partitions.splice(0, atOnce).map(search))
      return found
    } catch (error) {
      if (!(error instanceof BrokerError)) throw error
      throw new BrokerError(error.code, `could not look up dedup_key: ${error.message}`, {
        component: error.component,
        outcome: identity.isRetry ? 'unknown' : 'no',
        cause: error,
      })
    }
  }
}
