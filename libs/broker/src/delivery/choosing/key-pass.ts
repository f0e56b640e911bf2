import { invariant } from '@sluice/foundation'
import type { Available, ConsumerLeases } from '@sluice/partition'
import { KeyRuns } from '../reading/key-runs.js'
import { skipsOfBlock } from '../leasing/lease-cleanup.js'
import type { Step } from './lease-step.js'
import { OffsetPass } from './offset-pass.js'
import { awaitBlocks, noteBlock } from './pending-blocks.js'

/** The limits of one read that finds the keys of messages. */
const KEYS_AT_ONCE = 1000
const KEYS_BYTES = 1024 * 1024
/**
 * How many blocked messages (those that wait for an earlier one with their key) a request skips without finding one to
 * lease. It yields after every `KEYS_AT_ONCE`.
 */
const BLOCKED_MAX = 50_000
/**
 * How often a request waits for the commit of `block` operations, which skip the messages whose keys are busy. It then
 * lets the read manager try other partitions.
 */
const BLOCK_WAITS_MAX = 4
/**
 * With this many messages in flight, a consumer's requests wait for a key that was leased within the last `RECENT_MS`,
 * instead of skipping the key's next message. That key is probably free soon, and a skipped message costs several times
 * as much to deliver.
 */
const MANY_IN_FLIGHT = 200
const RECENT_MS = 100
/** How often and how long one request waits for a key that is probably free soon. */
const KEY_WAITS = { countMax: 4, eachMs: 25 } as const

/**
 * The steps of a lease request in key order. It is offset order, except that a new message is blocked while an earlier
 * one with its key is unfinished.
 */
export class KeyPass extends OffsetPass {
  #keys: KeyRuns | undefined
  #keyWaits = 0
  #blockWaits = 0
  #blocked = 0
  #blockedAtLastYield = 0

  protected override leaseNew(next: Available, leases: ConsumerLeases, now: number): Step {
    const { leader, request, leased } = this.parts
    const blocking = awaitBlocks(leader, request.consumerId)
    if (blocking !== undefined) return this.#afterBlocks(blocking)
    const keys = this.#keysAt(next)
    if (!(keys instanceof KeyRuns)) return keys
    if (keys.keyAt(next.from) === undefined)
      return this.ranges.lease(next, leases, now, { to: keys.runAt(next.from, next.to).to })
    const room = request.messagesMax - leased.liveCount
    const free = keys.distinctAt(next.from, next.to, Math.max(room, 1), (key) => leases.hasKey(key))
    return free.to === next.from
      ? this.#block(next, keys, leases)
      : this.ranges.lease(next, leases, now, free)
  }

  /** Moves the cursor past messages that must wait for an earlier message with the same key. */
  #block({ from, to }: Available, keys: KeyRuns, leases: ConsumerLeases): Step {
    const { leader, request, leased } = this.parts
    const { consumerId, messagesMax } = request
    if (leased.liveCount >= messagesMax) return 'done'
    const isFreeSoon =
      leases.counts.leased >= MANY_IN_FLIGHT && leases.wasKeyLeasedWithin(keys.keyAt(from)!, RECENT_MS)
    if (isFreeSoon && leased.count > 0) return 'done'
    if (isFreeSoon && this.#keyWaits++ < KEY_WAITS.countMax)
      return leader.awaitNews(consumerId, KEY_WAITS.eachMs).then(() => 'continue')
    if (this.#blocked - this.#blockedAtLastYield >= KEYS_AT_ONCE) {
      leased.hasMore = leased.count === 0 && this.#blocked >= BLOCKED_MAX
      if (leased.count > 0 || leased.hasMore) return 'done'
      this.#blockedAtLastYield = this.#blocked
      return leased.committed().then(() => 'continue')
    }
    const blocked = keys.blockedAt(from, to, (key) => leases.hasKey(key))
    const operation = { kind: 'block', consumerId, from, ...blocked } as const
    invariant(operation.to > from, 'blocking a message moves the cursor')
    const gaps = keys.gapsWithin(from, operation.to)
    leased.propose(
      gaps.length === 0 ? operation : { ...operation, ...skipsOfBlock(leader, consumerId, gaps) },
    )
    this.#blocked += operation.to - from
    noteBlock(leader, consumerId, operation.to - from, leased.lastProposal)
    return 'continue'
  }

  #afterBlocks(committed: Promise<void>): Step {
    const { leased } = this.parts
    leased.hasMore = leased.count === 0 && ++this.#blockWaits > BLOCK_WAITS_MAX
    if (leased.count > 0 || leased.hasMore) return 'done'
    return committed.then(() => 'continue')
  }

  #keysAt({ from, to }: Available): KeyRuns | Step {
    if (this.#keys?.has(from) === true) return this.#keys
    const { leader, reader } = this.parts
    const bounds = {
      messagesMax: Math.min(to - from, KEYS_AT_ONCE),
      bytesMax: KEYS_BYTES,
      isWhole: true,
      withProposed: leader.projection,
    }
    const { range, missing } = reader.peek(leader.replica, from, bounds)
    if (range !== undefined) return (this.#keys = new KeyRuns(range))
    invariant(missing !== undefined, 'the next offset to lease is in the partition')
    return this.ranges.load(missing)
  }
}
