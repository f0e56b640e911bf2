import { statfs } from 'node:fs/promises'
import type { Wal } from '@sluice/raft'
import type { Histogram, Metrics } from '@sluice/service'

/** What a broker says of its log, and of the disk that the log is on. */
export function describeStorage(
  metrics: Metrics,
  {
    wal,
    syncSeconds,
    dataDirectory,
  }: { readonly wal: Wal; readonly syncSeconds: Histogram; readonly dataDirectory: string },
): void {
  metrics.histogram(
    'sluice_log_sync_duration_seconds',
    'Writes to the log, each until it is on the disk',
    () => syncSeconds,
  )
  metrics.counter('sluice_log_written_bytes_total', 'Written to the log', () => wal.stats().bytes)
  metrics.gauge('sluice_log_stalled_seconds', 'How long the write under way has waited for the disk', () =>
    Math.max(wal.stalledMs / 1000, 0),
  )
  metrics.gauge('sluice_log_segments', 'Files of the log', () => wal.stats().segments)
  metrics.gauge('sluice_disk_free_bytes', 'Room on the disk of the log', async () => {
    const { bavail, bsize } = await statfs(dataDirectory)
    return bavail * bsize
  })
  metrics.gauge('sluice_disk_size_bytes', 'Size of the disk of the log', async () => {
    const { blocks, bsize } = await statfs(dataDirectory)
    return blocks * bsize
  })
}
