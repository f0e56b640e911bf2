import { LOG_FILE_BYTES_MAX } from '@sluice/foundation'
import { STABLE_SHARE } from '@sluice/persistence'
import { CONSUMER_SERIES_MAX } from '../../metrics/describe-member.js'
import { TOPIC_SERIES_MAX } from '../../replica/leader-counts.js'
import type { Limit } from '../limit.js'

export const BROKER: readonly Limit[] = [
  {
    what: 'Messages that are not yet flushed to PostgreSQL',
    max: ({ config }) => config.unflushedBytesMax,
    unit: 'bytes',
    setting: 'BROKER_UNMATERIALISED_BYTES',
    removedBy: 'The next flush',
    atLimit:
      'Publishing fails with `OVERLOADED`. Cancellations, pauses and offset commits continue up to twice the limit.',
    meter: { name: 'unflushed_bytes', kind: 'broker', read: (broker) => broker.unflushedBytes() },
  },
  {
    what: 'Write-ahead log that is kept for lagging replicas',
    max: ({ config }) => config.logBytesMax,
    unit: 'bytes',
    setting: 'BROKER_LOG_BYTES',
    removedBy: 'Log truncation after a flush',
    atLimit: 'The lagging replicas catch up from a snapshot. A filling disk lowers this limit.',
    metric: 'sluice_log_segments',
  },
  {
    what: "The embedded PostgreSQL server's write-ahead log",
    max: '`SLUICE_POSTGRES_WAL_BYTES`',
    removedBy: 'Checkpoints',
    atLimit: 'PostgreSQL starts a checkpoint.',
  },
  {
    what: 'Old files after `sluice upgrade-postgres`',
    max: 'One copy per major version',
    removedBy: '[The operator](../operating/postgresql.md#upgrading-postgresql)',
    atLimit: 'Another upgrade from that version is rejected.',
  },
  {
    what: 'Disk space of deleted messages',
    max: `About ${Math.round(100 * (1 - STABLE_SHARE))}% of a slice that retention has stopped deleting from`,
    removedBy: '[Space reclamation](../operating/disk-space.md)',
    atLimit: 'The slice is rewritten or dropped.',
  },
  {
    what: 'Received snapshots',
    max: 'One per Raft group',
    removedBy: 'Installing the snapshot',
    atLimit: 'A newer snapshot replaces it.',
  },
  {
    what: 'Offers of snapshots that wait for a free slot',
    max: '1,024',
    removedBy: 'A free slot, or three seconds without a repeated offer',
    atLimit: 'The sender repeats its offer every second.',
  },
  {
    what: 'Tombstones of deleted partitions and moved replicas',
    max: 'One per partition',
    removedBy: "The broker's next metadata snapshots after the partition is deleted",
    atLimit: 'A later move reuses the tombstone.',
  },
  logFile('Log file of each process of `sluice start`', LOG_FILE_BYTES_MAX.service),
  logFile('Log file of the embedded PostgreSQL server', LOG_FILE_BYTES_MAX.postgres),
  cache('Cache of log entries', 'BROKER_LOG_CACHE_BYTES', 'logCacheBytesMax'),
  cache('Cache of recent messages', 'BROKER_RECENT_BYTES', 'recentBytesMax'),
  cache('Cache of older messages', 'BROKER_READ_CACHE_BYTES', 'readCacheBytesMax'),
  {
    what: 'Topics with their own traffic metrics',
    max: TOPIC_SERIES_MAX,
    removedBy: 'Deleting the topic',
    atLimit: 'Further topics are summed as `(others)`.',
  },
  {
    what: 'Consumers with their own lag metrics, per protocol',
    max: CONSUMER_SERIES_MAX,
    removedBy: 'Removing the consumer',
    atLimit: 'Live groups come first, and further consumers are summed as `(others)`.',
  },
]

function cache(
  what: string,
  setting: string,
  field: 'logCacheBytesMax' | 'recentBytesMax' | 'readCacheBytesMax',
): Limit {
  return {
    what,
    max: ({ config }) => config[field],
    unit: 'bytes',
    setting,
    removedBy: 'Eviction',
    atLimit: 'Evicted data is read from disk.',
  }
}

function logFile(what: string, max: number): Limit {
  return { what, max, unit: 'bytes', removedBy: 'Rotation', atLimit: 'The file replaces `<name>.1`.' }
}
