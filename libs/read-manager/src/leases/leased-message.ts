import type { LeaseResponse, LeasedPart } from '@sluice/contracts'
import type { StoredRecord } from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'
import { recordsIn } from '../consume/fetched-records.js'

/** A message under lease, with the history of its deliveries. */
export interface LeasedMessage {
  readonly partition: PartitionInfo
  readonly part: LeasedPart
  readonly record: StoredRecord
}

/**
 * Decodes the messages in a partition's response to a lease request.
 * @throws BrokerError CORRUPT_BATCH
 */
export function messagesOf(
  partition: PartitionInfo,
  { parts, batches }: LeaseResponse,
): readonly LeasedMessage[] {
  const messages: LeasedMessage[] = []
  for (const [i, records] of recordsIn(batches, parts).entries())
    for (const record of records) messages.push({ partition, part: parts[i]!, record })
  return messages
}
