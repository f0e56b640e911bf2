import type { PartitionClient } from '@sluice/broker-client'
import type { DeliveryReceipt } from '@sluice/contracts'
import { toGroupId } from '@sluice/domain'
import type { SendConfirmations } from '@sluice/service'
import { isGone } from './pass.js'

/** Shorter than a load balancer's timeout, so that it retries only the receipts of an unavailable partition. */
const TIMEOUT_MS = 2000

/** Sends a batch of confirmations to the leaders, in one request for each partition. */
export function confirmInPartitions(
  partitions: Pick<PartitionClient, 'confirm'>,
): SendConfirmations<DeliveryReceipt> {
  return async ({ isSent, receipts }) => {
    const indexesByPartition = new Map<number, number[]>()
    for (const [index, { raftGroupIds }] of receipts.entries())
      for (const raftGroupId of raftGroupIds)
        indexesByPartition.getOrInsertComputed(raftGroupId, () => []).push(index)
    const failed = await Promise.all(
      Array.from(indexesByPartition, async ([raftGroupId, indexes]) => {
        const deliveries = indexes.map((index) => receipts[index]!)
        try {
          await partitions.confirm(toGroupId(raftGroupId), { isSent, deliveries }, { timeoutMs: TIMEOUT_MS })
          return []
        } catch (error) {
          return isGone(error) ? [] : indexes
        }
      }),
    )
    return [...new Set(failed.flat())]
  }
}
