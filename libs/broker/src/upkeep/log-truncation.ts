import type { RaftGroup, RaftHost, Wal } from '@sluice/raft'
import type { BrokerConfig } from '../config.js'
import type { PartitionReplica } from '../replica/partition-replica.js'

export interface LogTruncationParts {
  readonly host: RaftHost
  readonly wal: Wal
  readonly limits: Pick<BrokerConfig, 'logBytesMax'>
  readonly replicas: Iterable<PartitionReplica>
  readonly metadata: { readonly group: RaftGroup; readonly snapshotIndex: number }
}

/**
 * Truncates the Raft logs. Entries that are not in the database are always kept. Entries that a lagging replica needs
 * are kept until the write-ahead log exceeds its size limit; that replica then catches up from a snapshot.
 */
export function truncateLogs({ host, wal, limits, replicas, metadata }: LogTruncationParts): void {
  const isTooLarge = wal.stats().diskBytes > limits.logBytesMax
  const truncate = (group: RaftGroup, stored: number): void => {
    if (stored <= group.log.compactedIndex) return
    host.compact(group, isTooLarge ? stored : Math.min(stored, group.compactionLimit()))
  }
  for (const { group, flushedIndex } of replicas) truncate(group, flushedIndex)
  truncate(metadata.group, metadata.snapshotIndex)
}
