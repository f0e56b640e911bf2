import type { PartitionClient } from '@sluice/broker-client'
import { delay, InvariantError } from '@sluice/foundation'
import { HELD_KEYS_PER_PARTITION_MAX } from '@sluice/partition'
import type { Logger } from 'pino'
import { fairShare } from '../jobs/fair-share.js'
import type { ReplicaSet } from '../placement/replica-set.js'
import type { KeyEvictor } from '../replica/dedup-key-policy.js'
import { HELD_KEYS_PER_BROKER_MAX } from '../replica/key-holds.js'
import type { PartitionLeader, PartitionReplica } from '../replica/partition-replica.js'
import { EvictionPace } from './eviction-pace.js'
import { type EvictionRequest, PartitionEviction } from './partition-eviction.js'

/** An eviction starts at this share of a limit, so that publishing rarely waits for it. */
const STARTS_AT = 0.975
/** The share of a limit that an eviction leaves to the keys of finished jobs. */
export const KEPT_SHARE = 0.95
/** Above half of a limit, free keys are searched after this many messages. */
const SEARCH_AFTER_COUNT = 10_000
/** How long a publish waits for room. */
const WAIT_MS = 5000
/** The pause while this broker's followers apply what their leaders have evicted. */
const FOLLOW_MS = 20
const TIERS = ['free', 'completed', 'failed'] as const

interface KeyEvictionParts {
  readonly replicas: Pick<ReplicaSet, 'get' | 'all'>
  readonly client: Pick<PartitionClient, 'evictHeldKeys'>
  readonly logger: Pick<Logger, 'debug'>
}

/**
 * Keeps the held keys of a broker's partitions below their limits. The broker's limit includes the partitions that it
 * only follows, so it asks their leaders to evict keys too.
 */
export class KeyEviction implements KeyEvictor {
  readonly #parts: KeyEvictionParts
  readonly #partitions = new WeakMap<PartitionLeader, PartitionEviction>()
  readonly #pace = new EvictionPace()
  #shrinking: Promise<number> | undefined

  constructor(parts: KeyEvictionParts) {
    this.#parts = parts
  }

  start(raftGroupId: number, count: number): void {
    const replica = this.#parts.replicas.get(raftGroupId)
    if (replica?.isLeading !== true) return
    const eviction = this.of(replica.leader())
    if (eviction.isRunning) return
    if (replica.heldKeys.size + count > HELD_KEYS_PER_PARTITION_MAX * STARTS_AT)
      void this.#shrinkPartition(replica, count)
    else if (this.#total() + count > HELD_KEYS_PER_BROKER_MAX * STARTS_AT) void this.#shrinkBroker(count)
    else if (eviction.addedCount >= SEARCH_AFTER_COUNT) void this.#ask(replica, { sizeMax: 0, upTo: 'free' })
  }

  async makeRoom(raftGroupId: number, count: number, limit: 'partition' | 'broker'): Promise<boolean> {
    const replica = this.#parts.replicas.get(raftGroupId)
    if (replica === undefined) return false
    if (limit === 'partition') {
      const eviction = this.of(replica.leader())
      const { evictedCount } = eviction
      await this.#shrinkPartition(replica, count)
      return eviction.evictedCount > evictedCount
    }
    const deadline = replica.clock.monotonic() + WAIT_MS
    // An eviction that is already running may have another target.
    await this.#shrinking
    if ((await this.#shrinkBroker(count)) + count > HELD_KEYS_PER_BROKER_MAX) return false
    while (this.#total() + count > HELD_KEYS_PER_BROKER_MAX) {
      if (replica.clock.monotonic() > deadline) return false
      await delay(FOLLOW_MS)
    }
    return true
  }

  /** Applies the broker's limit. Its followers can reach that while nothing is published to the partitions that it leads. */
  async enforce(): Promise<void> {
    if (this.#total() > HELD_KEYS_PER_BROKER_MAX * STARTS_AT) await this.#shrinkBroker(0)
  }

  of(leader: PartitionLeader): PartitionEviction {
    let eviction = this.#partitions.get(leader)
    if (eviction === undefined) this.#partitions.set(leader, (eviction = new PartitionEviction(leader)))
    return eviction
  }

  #shrinkPartition(replica: PartitionReplica, count: number): Promise<unknown> {
    const sizeMax = targetOf(HELD_KEYS_PER_PARTITION_MAX, count)
    return this.#ask(replica, { sizeMax, upTo: 'failed' })
  }

  /** Returns the number of keys that the broker has once it has applied the evictions. */
  #shrinkBroker(count: number): Promise<number> {
    const totalMax = targetOf(HELD_KEYS_PER_BROKER_MAX, count)
    return (this.#shrinking ??= this.#pace
      .run(
        () => this.#shrinkLargest(totalMax),
        (total) => total <= totalMax,
      )
      .finally(() => (this.#shrinking = undefined)))
  }

  async #shrinkLargest(totalMax: number): Promise<number> {
    const sizes = new Map<PartitionReplica, number>()
    for (const replica of this.#parts.replicas.all())
      if (replica.heldKeys.size > 0) sizes.set(replica, replica.heldKeys.size)
    const total = (): number => [...sizes.values()].reduce((sum, size) => sum + size, 0)
    const silent = new Set<PartitionReplica>()
    for (const upTo of TIERS) {
      // A partition that has not responded may still have keys of completed jobs.
      if (upTo === 'failed' && silent.size > 0) break
      // The partitions that may have more keys of this tier.
      const open = new Set(sizes.keys())
      while (total() > totalMax && open.size > 0) {
        const openSizes = Array.from(open, (replica) => sizes.get(replica)!)
        const room = totalMax - total() + openSizes.reduce((sum, size) => sum + size, 0)
        const sizeMax = Math.floor(fairShare(openSizes, Math.max(room, 0)))
        const largest = [...open].filter((replica) => sizes.get(replica)! > sizeMax)
        if (largest.length === 0) break
        await Promise.all(
          largest.map(async (replica) => {
            const left = await this.#ask(replica, { sizeMax, upTo })
            if (left === undefined && upTo === 'completed') silent.add(replica)
            const size = left ?? replica.heldKeys.size
            sizes.set(replica, size)
            if (size > sizeMax) open.delete(replica)
          }),
        )
      }
    }
    return total()
  }

  /** Returns the number of keys that are left, or `undefined` after a failure. The next publish then starts another eviction. */
  async #ask(replica: PartitionReplica, request: EvictionRequest): Promise<number | undefined> {
    const { client, logger } = this.#parts
    try {
      if (replica.isLeading) return await this.of(replica.leader()).run(request)
      return await client.evictHeldKeys(replica.info.groupId, request, { timeoutMs: WAIT_MS })
    } catch (error) {
      if (error instanceof InvariantError) throw error
      logger.debug({ err: error, partition: replica.info.name }, 'could not evict held keys')
    }
    return undefined
  }

  #total(): number {
    let total = 0
    for (const { heldKeys } of this.#parts.replicas.all()) total += heldKeys.size
    return total
  }
}

/** Returns the size that an eviction leaves. It is lower than usual only if a batch of `count` keys would not fit. */
function targetOf(limit: number, count: number): number {
  return Math.max(Math.min(Math.floor(limit * KEPT_SHARE), limit - count), 0)
}
