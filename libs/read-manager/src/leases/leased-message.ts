import type { LeaseResponse, LeasedPart } from '@sluice/contracts'
import { endOffsetOfBatch, logEpochOf, type StoredRecord } from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'
import { recordsIn } from '../consume/fetched-records.js'
import { decodeInSlices } from '../consume/page-slices.js'

export interface LeasedMessage {
  readonly partition: PartitionInfo
  readonly part: LeasedPart
  readonly record: StoredRecord
  readonly logEpoch?: number | undefined
}

/** @throws BrokerError CORRUPT_BATCH */
export async function messagesOf(
  partition: PartitionInfo,
  { parts, batches }: LeaseResponse,
): Promise<readonly LeasedMessage[]> {
  const messages: LeasedMessage[] = []
  let next = 0
  let batchEnd = 0
  let logEpoch: number | undefined
  for (const [i, records] of (await decodeInSlices(recordsIn(batches, parts))).entries())
    for (const record of records) {
      while (record.offset >= batchEnd) {
        const batch = batches[next++]!
        batchEnd = endOffsetOfBatch(batch)
        logEpoch = logEpochOf(batch)
      }
      messages.push({ partition, part: parts[i]!, record, logEpoch })
    }
  return messages
}
