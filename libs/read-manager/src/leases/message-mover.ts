import { createHash } from 'node:crypto'
import type { PartitionClient } from '@sluice/broker-client'
import {
  BrokerError,
  encodeRecordBatch,
  type GroupId,
  isMovedBatch,
  type KeyOutcome,
  readBatchHeader,
  type RecordData,
  withAppendTime,
  withDedupEntries,
} from '@sluice/domain'
import { type Clock, randomId } from '@sluice/foundation'

export interface MoverParts {
  readonly partitions: Pick<PartitionClient, 'produce' | 'read'>
  readonly clock: Clock
  readonly timeoutMs: number
}

export interface Move {
  readonly source: { readonly raftGroupId: GroupId; readonly offset: number }
  /** Distinguishes moves of one message in the idempotency key, such as when two consumers dead-letter it. */
  readonly mover: string
  readonly target: GroupId
  readonly record: RecordData
  /**
   * Runs before each write, and throws to prevent it.
   * @param isRepeated true if the idempotency key was used before, so that it no longer protects against a duplicate
   */
  readonly confirm?: (isRepeated: boolean) => Promise<void>
}

/**
 * Stores a message in another partition. When this resolves, the message is stored and may be removed from its source.
 * A retry of the same move is deduplicated.
 */
export async function storeMoved(parts: MoverParts, move: Move): Promise<void> {
  const { source, mover, target } = move
  const key = createHash('sha256')
    .update(`${source.raftGroupId}/${source.offset}/${mover}`)
    .digest('hex')
    .slice(0, 32)
  const earlier = await append(parts, move, { key, isRepeated: false })
  if (earlier === undefined || (await holdsMoved(parts, target, earlier))) return
  // The key is predictable, so a producer may have used it first. A duplicate is better than a lost message.
  const retried = await append(parts, move, { key: randomId(), isRepeated: true })
  if (retried?.kind === 'fenced')
    throw new BrokerError('INTERNAL', 'A random idempotency key was already fenced.')
}

/** Returns undefined if the message was appended, or else the outcome of the idempotency key's earlier use. */
async function append(
  parts: MoverParts,
  { target, record, confirm }: Move,
  { key, isRepeated }: { readonly key: string; readonly isRepeated: boolean },
): Promise<KeyOutcome | undefined> {
  const { partitions, clock, timeoutMs } = parts
  const records = withDedupEntries([record], [{ id: key, at: clock.now(), first: 0, count: 1 }])
  // The batch has its time first, so that the leader notices a stall after the confirmation.
  await confirm?.(isRepeated)
  const response = await partitions.produce(target, encodeRecordBatch({ records: withAppendTime(records) }), {
    timeoutMs,
  })
  return 'repeated' in response ? response.repeated.get(0) : undefined
}

async function holdsMoved(parts: MoverParts, target: GroupId, earlier: KeyOutcome): Promise<boolean> {
  if (earlier.kind === 'fenced') return false
  const offset = earlier.baseOffset
  const { batches } = await parts.partitions.read(target, { offset, messagesMax: 1, bytesMax: 1 }, parts)
  return batches.some((batch) => readBatchHeader(batch).baseOffset === offset && isMovedBatch(batch))
}
