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
 * are kept until they pin more of the write-ahead log than its size limit; that replica then catches up from a snapshot.
 *
 * The limit applies to each Raft group, because the log can stay above it for other reasons. Every snapshot would then
 * be outdated by the time it is installed, and a replica of a busy partition would never catch up.
 */
export function truncateLogs({ host, wal, limits, replicas, metadata }: LogTruncationParts): void {
  const truncate = (group: RaftGroup, stored: number): void => {
    if (stored <= group.log.compactedIndex) return
    const heldByAll = Math.min(stored, group.compactionLimit())
    const isOverLimit = heldByAll < stored && wal.pinnedBytes(group.id) >= limits.logBytesMax
    host.compact(group, isOverLimit ? stored : heldByAll)
  }
  for (const { group, flushedIndex } of replicas) truncate(group, flushedIndex)
  truncate(metadata.group, metadata.snapshotIndex)
}
