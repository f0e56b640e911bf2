import { BrokerError } from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'
import type { Pass } from '../consume/pass.js'
import type { ModeParts } from './mode.js'

/** The timeout for a partition that has failed recently. */
const SUSPECT_MS = 100

interface Ranking {
  /** The number of jobs to take from each partition, the most urgent partition first. */
  readonly shares: Map<PartitionInfo, number>
  /** The partitions that have withheld a job for an idle worker. */
  readonly withholding: readonly PartitionInfo[]
}

/**
 * Divides a request among the partitions that have the most urgent jobs. Equal priorities follow the order of `partitions`.
 * The result is only advice, because other workers lease at the same time.
 */
export async function priorityShares(
  parts: ModeParts,
  pass: Pass,
  partitions: readonly PartitionInfo[],
): Promise<Ranking> {
  const responses = await Promise.all(partitions.map((partition) => nextPriorities(parts, pass, partition)))
  const offers = responses.flatMap((counts, i) =>
    counts.map(([priority, count]) => ({ priority, count, partition: partitions[i]! })),
  )
  const shares = new Map<PartitionInfo, number>()
  let { room } = pass
  for (const { count, partition } of offers.sort((a, b) => b.priority - a.priority)) {
    if (room <= 0) break
    shares.set(partition, (shares.get(partition) ?? 0) + Math.min(count, room))
    room -= count
  }
  return { shares, withholding: partitions.filter((_, i) => responses[i]!.at(-1)?.[1] === 0) }
}

async function nextPriorities(
  { leaseClient, suspects, limits }: ModeParts,
  pass: Pass,
  { groupId }: PartitionInfo,
): Promise<readonly (readonly [priority: number, count: number])[]> {
  const request = { consumerId: pass.request.consumer.id, countMax: pass.room }
  const timeoutMs = suspects.has(groupId) ? SUSPECT_MS : limits.partitionTimeoutMs
  try {
    const counts = await leaseClient.nextPriorities(groupId, request, pass.within(timeoutMs))
    suspects.cleared(groupId)
    return counts
  } catch (error) {
    if (!(error instanceof BrokerError)) throw error
    // If no other partition has a job, the lease request reports the failure.
    suspects.failed(groupId)
    return []
  }
}
