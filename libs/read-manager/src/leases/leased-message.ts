import type { LeaseResponse, LeasedPart } from '@sluice/contracts'
import { endOffsetOfBatch, logEpochOf, type StoredRecord } from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'
import { type RangeRecords, recordsIn } from '../consume/fetched-records.js'

export interface LeasedMessage {
  readonly partition: PartitionInfo
  readonly part: LeasedPart
  readonly record: StoredRecord
  readonly logEpoch?: number | undefined
}

/** @throws BrokerError CORRUPT_BATCH */
export function messagesOf(
  partition: PartitionInfo,
  response: LeaseResponse,
): readonly LeasedMessage[] | Promise<readonly LeasedMessage[]> {
  const decoded = recordsIn(response.batches, response.parts)
  return decoded instanceof Promise
    ? decoded.then((records) => toMessages(partition, response, records))
    : toMessages(partition, response, decoded)
}

function toMessages(
  partition: PartitionInfo,
  { parts, batches }: LeaseResponse,
  decoded: RangeRecords,
): readonly LeasedMessage[] {
  const messages: LeasedMessage[] = []
  let next = 0
  let batchEnd = 0
  let logEpoch: number | undefined
  for (const [i, records] of decoded.entries())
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
