import type { MessageInput } from '@sluice/contracts'
import { BrokerError, dedupKeyHash, withOutcome } from '@sluice/domain'
import { nextTurn } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import {
  asDuplicate,
  type PartWrite,
  type PlacedPart,
  type PublishContext,
  storedEarlier,
  type StoredPart,
  type StorePart,
} from '../part.js'
import { dedupQueryOf, type Lookups } from './key-lookup.js'
import { supersedes } from './late-jobs.js'
import { stricterMessages } from './stricter-messages.js'

/** The first message with each dedup key, by the key's hash. It is the first of the `indexes`. */
type Homes = ReadonlyMap<string, Pick<PlacedPart, 'indexes'> & Partial<Pick<PlacedPart, 'partition'>>>

/** Each dedup key is looked up in each partition. Larger searches run in steps, so that other requests can run too. */
const LOOKUPS_AT_ONCE = 64_000
/** More keys are locked in one turn of the event loop, and their messages are queued in another. */
const KEYS_PER_TURN = 2000

/**
 * Deduplicates messages by `dedup_key` across a whole topic. A partition rejects a `dedup_key` that it has already
 * stored, but a duplicate with another message key goes to another partition. So the other partitions are searched
 * first, and requests that share a `dedup_key` are serialised.
 */
export class DedupKeyGuard {
  readonly #lookups: Lookups
  /** The locks on dedup keys, by topic and key hash. Each resolves when the request that holds it has finished. */
  readonly #locks = new Map<string, Promise<void>>()

  constructor(lookups: Lookups) {
    this.#lookups = lookups
  }

  /**
   * Stores a produce request's messages, except those whose `dedup_key` the topic already has. `send` is called for
   * each remaining part, in order and in one turn of the event loop.
   * @returns once every part is stored or has failed
   * @throws BrokerError if the search for duplicates fails, in which case nothing was sent
   */
  async store(
    context: PublishContext,
    parts: readonly PlacedPart[],
    send: StorePart,
  ): Promise<readonly PartWrite[]> {
    const messageOf = ({ indexes }: PlacedPart): MessageInput => context.request.messages[indexes[0]!]!
    const finding = this.findPassedOver(context)
    const passedOver = finding && (await finding)
    const firstOfKey = new Map<string, PlacedPart>()
    for (const part of parts) {
      const { keyHash } = part.identity
      if (keyHash === undefined || passedOver?.has(part.indexes[0]!) === true) continue
      const first = firstOfKey.get(keyHash)
      if (first === undefined || supersedes(messageOf(part), messageOf(first), context))
        firstOfKey.set(keyHash, part)
    }
    return this.withKeys(context, firstOfKey, (known) => {
      const sent = parts.map((part) => {
        const { keyHash } = part.identity
        if (keyHash === undefined) return send(part)
        if (known.has(keyHash) || firstOfKey.get(keyHash) !== part) return undefined
        const stored = send(part)
        known.set(keyHash, stored)
        return stored
      })
      return parts.map((part, i) => {
        if (sent[i] !== undefined) return { part, stored: sent[i] }
        const keyHash = part.identity.keyHash!
        const { at, hold } = firstOfKey.get(keyHash)!.identity
        return { part, stored: asDuplicate(known.get(keyHash)!, hold?.dueAt ?? at) }
      })
    })
  }

  /**
   * Returns the indexes of the duplicates that must not stand for their dedup keys, because a later message of the request
   * has an option with which the key may be free. Returns `undefined` if there can be none.
   */
  findPassedOver(context: PublishContext): Promise<ReadonlySet<number>> | undefined {
    const lists = stricterMessages(context)
    if (lists.length === 0) return undefined
    const duplicates = lists.map(async (indexes) => {
      const hashes = indexes.map((index) => dedupKeyHash(context.request.messages[index]!.dedupKey!))
      const homes = new Map(hashes.map((hash, i) => [hash, { indexes: [indexes[i]!] }]))
      const found = await this.#findElsewhere(context, homes)
      return indexes.filter((_index, i) => found.has(hashes[i]!))
    })
    return Promise.all(duplicates).then((all) => new Set(all.flat()))
  }

  /** Locks dedup keys, and calls `store` with those that other partitions have. Returns and throws like `store`. */
  async withKeys(
    context: PublishContext,
    firstOfKey: Homes,
    store: (known: Map<string, Promise<StoredPart>>) => readonly PartWrite[],
  ): Promise<readonly PartWrite[]> {
    const unlock = await this.#lock(Array.from(firstOfKey.keys(), (hash) => `${context.topic.name}/${hash}`))
    try {
      const known = await this.#findElsewhere(context, firstOfKey)
      if (firstOfKey.size > KEYS_PER_TURN) await nextTurn()
      const writes = store(known)
      await Promise.allSettled(writes.map(({ stored }) => stored))
      return writes
    } finally {
      unlock()
    }
  }

  /**
   * Locks all dedup keys of a request at once, so that requests cannot deadlock.
   * @returns a function that releases the locks
   */
  async #lock(names: readonly string[]): Promise<() => void> {
    const { clock, timeoutMs } = this.#lookups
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
    context: PublishContext,
    firstOfKey: Homes,
  ): Promise<Map<string, Promise<StoredPart>>> {
    const { request, topic, identity, scheduleLog, jumpMs } = context
    const { client, timeoutMs } = this.#lookups
    const found = new Map<string, Promise<StoredPart>>()
    const hashes = [...firstOfKey.keys()]
    const homes = Array.from(firstOfKey.values(), ({ partition }) =>
      partition === scheduleLog ? undefined : partition,
    )
    const messages = Array.from(firstOfKey.values(), ({ indexes }) => request.messages[indexes[0]!]!)
    // Encoding the hashes once is much cheaper than omitting each partition's own.
    const query = dedupQueryOf(hashes, messages)
    const search = async (partition: PartitionInfo): Promise<void> => {
      // While a jump is in doubt, a key can be undecided. That must fail only this request, and not a shared batch.
      if (jumpMs === 0 && homes.every((home) => home === partition)) return
      const outcomes = await client.findDedupKeys(partition.groupId, query, { timeoutMs })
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
      throw withOutcome(error, identity.isRetry ? 'unknown' : 'no', 'could not look up dedup_key: ')
    }
  }
}
