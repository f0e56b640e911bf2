import type { BrokerStatus, FlushStall } from '@sluice/contracts'
import { BUILD_VERSION } from '@sluice/foundation'
import type { PartitionReplica } from './replica/partition-replica.js'
import { type DiskDirectories, fullestDisk } from './health/disk-space.js'

export async function brokerStatus(parts: {
  readonly directories: DiskDirectories
  readonly replicas: Iterable<PartitionReplica>
  readonly leadsMetadata: boolean
  readonly batchBytes: () => Promise<number>
  readonly flushStall: FlushStall | undefined
}): Promise<BrokerStatus> {
  const { flushStall } = parts
  // The broker must still be able to report that its database is down or hanging. Sizes are then 0.
  const isDatabaseUnavailable = flushStall?.partitions.length === 0
  const [{ freeBytes, totalBytes }, batchBytes] = await Promise.all([
    fullestDisk(parts.directories),
    isDatabaseUnavailable ? 0 : parts.batchBytes(),
  ])
  const replicas = [...parts.replicas]
  // The database reports only the total size, so each partition's size is estimated from its message count.
  const messages = replicas.reduce((sum, replica) => sum + messagesOf(replica), 0)
  const led: (readonly [number, number])[] = []
  const behind = new Map<number, number>()
  let appended = 0
  for (const replica of replicas) {
    const { group, info } = replica
    if (!group.isLeader) continue
    appended += replica.nextOffset
    led.push([info.groupId, messages === 0 ? 0 : Math.round((batchBytes * messagesOf(replica)) / messages)])
    for (const id of info.replicas) {
      const progress = group.progress(id as never)
      if (progress === undefined) continue
      behind.set(id, (behind.get(id) ?? 0) + Math.max(group.commit - progress.match, 0))
    }
  }
  const disk = { freeBytes, totalBytes }
  return {
    version: BUILD_VERSION,
    disk,
    led,
    leadsMetadata: parts.leadsMetadata,
    appended,
    behind: [...behind],
    ...(flushStall && { flushStall }),
  }
}

function messagesOf({ nextOffset, logStart }: PartitionReplica): number {
  return nextOffset - logStart
}
