import { decodeRecords, readBatchHeader, toOffset } from '@sluice/domain'
import { nextTurn } from '@sluice/foundation'
import { ErrorCode } from '@sluice/kafka-protocol'
import type { BatchIdentity, TransactionalWriter } from '@sluice/partition'
import type { PartitionReader } from '../../delivery/reading/partition-reader.js'
import { skippedSpans } from '../../repair/range-repair.js'
import type { PartitionReplica } from '../../replica/partition-replica.js'
import { KafkaError } from '../kafka-errors.js'

const RECORDS_PER_TURN = 20_000

export function isRetry(
  replica: PartitionReplica,
  batch: BatchIdentity | undefined,
  writer: TransactionalWriter,
): boolean {
  if (batch === undefined || !replica.isLeading) return false
  return replica.leader().projection.isRetry(batch, writer)
}

/**
 * Checks that a batch with a stored sequence number has the stored keys and values. Some clients reuse a number for other
 * messages, which would be acknowledged and lost. Timestamps may change in a retry, and deleted messages cannot be compared.
 * @param baseOffset the offset of the stored batch
 * @throws KafkaError INVALID_RECORD, also if an operator has skipped the stored batch as lost
 */
export async function checkRetry(
  reader: PartitionReader,
  replica: PartitionReplica,
  batch: Uint8Array,
  baseOffset: number,
): Promise<void> {
  const skipped = await reader.storedBatchesAt(
    replica,
    baseOffset,
    { bytesMax: 1, messagesMax: 1 },
    (stored) => skippedSpans(stored.slice(0, 1)),
  )
  if (skipped?.[0] !== undefined)
    throw new KafkaError(
      ErrorCode.INVALID_RECORD,
      `This batch was stored at offset ${baseOffset}, but has been lost since. Send its messages again with a new producer.`,
    )
  const { recordCount } = readBatchHeader(batch)
  for (let index = 0; index < recordCount; index += RECORDS_PER_TURN) {
    if (index > 0) await nextTurn()
    const from = toOffset(baseOffset + index)
    const count = Math.min(RECORDS_PER_TURN, recordCount - index)
    const bounds = {
      bytesMax: Infinity,
      messagesMax: count,
      end: from + count,
      isWhole: true,
      readsUncommitted: true,
    }
    const batches = (await reader.read(replica, from, bounds))?.batches ?? []
    const sent = decodeRecords(batch, toOffset(index), count)
    for (const { offset, key, value } of batches.flatMap((stored) => decodeRecords(stored, from, count))) {
      const record = sent[offset - from]
      if (record !== undefined && !(isSame(record.key, key) && isSame(record.value, value)))
        throw new KafkaError(
          ErrorCode.INVALID_RECORD,
          'The producer has already used this sequence number for other messages. Await each send before the next one.',
        )
    }
  }
}

function isSame(one: Uint8Array | null, other: Uint8Array | null): boolean {
  return one === null || other === null ? one === other : Buffer.compare(one, other) === 0
}
