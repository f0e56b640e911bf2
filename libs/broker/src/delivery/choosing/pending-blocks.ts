import type { PartitionLeader } from '../../replica/partition-replica.js'

/**
 * The number of messages in uncommitted `block` operations at which a consumer's requests wait for the commit. Such an
 * operation moves the cursor past messages whose keys are busy. Every replica applies the operations of one commit in
 * one turn of its event loop, so more messages could stall the loop.
 */
const PENDING_BLOCKED_MAX = 2000

interface Pending {
  messageCount: number
  /** Resolves when the newest operation has been committed, or has failed. */
  ended: Promise<void>
}

/** The uncommitted `block` operations, by consumer id. */
const pendingBlocks = new WeakMap<PartitionLeader, Map<number, Pending>>()

/** Adds the messages of a proposed `block` operation to the consumer's uncommitted count, until `decided` settles. */
export function noteBlock(
  leader: PartitionLeader,
  consumerId: number,
  messageCount: number,
  decided: Promise<unknown>,
): void {
  const all = pendingBlocks.get(leader) ?? new Map<number, Pending>()
  const end = (): void => {
    const pending = all.get(consumerId)!
    pending.messageCount -= messageCount
    if (pending.messageCount === 0) all.delete(consumerId)
  }
  const earlierCount = all.get(consumerId)?.messageCount ?? 0
  all.set(consumerId, { messageCount: earlierCount + messageCount, ended: decided.then(end, end) })
  pendingBlocks.set(leader, all)
}

/**
 * Returns a promise for the commit of a consumer's `block` operations if they cover `PENDING_BLOCKED_MAX` messages or
 * more, and otherwise `undefined`.
 */
export function awaitBlocks(leader: PartitionLeader, consumerId: number): Promise<void> | undefined {
  const pending = pendingBlocks.get(leader)?.get(consumerId)
  return pending !== undefined && pending.messageCount >= PENDING_BLOCKED_MAX ? pending.ended : undefined
}
