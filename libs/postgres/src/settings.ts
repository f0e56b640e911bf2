import { STARTER_SETTING } from './pid-file.js'

/** Replaces pg_hba.conf. */
export const HBA_FILE = 'sluice_hba.conf'

/** Faster PostgreSQL settings for tests. With them, a crash can lose or corrupt data. */
const CARELESS = { fsync: 'off', synchronous_commit: 'off', full_page_writes: 'off' }
/**
 * A killed temporary server never restarts to free its dynamic shared memory, so it keeps that memory in the data
 * directory.
 */
const TEMPORARY = { dynamic_shared_memory_type: 'mmap' }

/** The server logs no statements or values, because those contain users' messages. */
export function serverSettings({
  durable,
  starter,
  directory,
  walMib,
  platform = process.platform,
}: {
  readonly durable: boolean
  readonly starter: string
  /** The path under which the server process reaches its data directory. */
  readonly directory: string
  readonly walMib: number
  readonly platform?: NodeJS.Platform
}): string[] {
  const settings: Readonly<Record<string, string>> = {
    listen_addresses: '127.0.0.1',
    unix_socket_directories: '',
    hba_file: `${directory}/${HBA_FILE}`,
    [STARTER_SETTING]: starter,
    max_connections: '100',
    // A query of the `messages` view locks every batch table, each of 256 MiB. This is enough for 2 TiB.
    max_locks_per_transaction: '256',
    shared_buffers: '128MB',
    wal_compression: 'off',
    max_wal_size: `${walMib}MB`,
    min_wal_size: '32MB',
    // A sparse WAL segment needs disk space at every commit, so a full disk would crash the server.
    wal_init_zero: 'on',
    // The other methods leave the data in the drive's cache on macOS. This one also applies to the tables' files.
    ...(platform === 'darwin' && { wal_sync_method: 'fsync_writethrough' }),
    // Otherwise a checkpoint syncs hundreds of megabytes at once, while publishes wait for the same disk.
    ...(durable && platform === 'linux' && { backend_flush_after: '1MB' }),
    checkpoint_warning: '0',
    wal_level: 'minimal',
    max_wal_senders: '0',
    // JIT compilation takes longer than Sluice's queries run, and not all builds support it.
    jit: 'off',
    log_destination: 'stderr',
    logging_collector: 'off',
    log_checkpoints: 'off',
    log_error_verbosity: 'terse',
    log_min_error_statement: 'panic',
    log_timezone: 'UTC',
    timezone: 'UTC',
    ...(durable ? {} : { ...CARELESS, ...TEMPORARY }),
  }
  return Object.entries(settings).flatMap(([name, value]) => ['-c', `${name}=${value}`])
}
