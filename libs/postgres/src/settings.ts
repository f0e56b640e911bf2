import { STARTER_SETTING } from './pid-file.js'

/** Name of the file in the data directory that says how clients authenticate. */
export const HBA_FILE = 'sluice_hba.conf'

/** Without these a crash may lose or ruin data: for tests. */
const CARELESS = { fsync: 'off', synchronous_commit: 'off', full_page_writes: 'off' }
/** Keeps shared memory in the data directory: a temporary server that is killed never starts again to free it. */
const TEMPORARY = { dynamic_shared_memory_type: 'mmap' }

/**
 * Command line settings. The log tells of warnings and of what ends the server; statements and values
 * stay out of it, since they hold messages.
 */
export function serverSettings({
  durable,
  starter,
  directory,
}: {
  readonly durable: boolean
  readonly starter: string
  /** The data directory, as the server process finds it. */
  readonly directory: string
}): string[] {
  const settings: Readonly<Record<string, string>> = {
    listen_addresses: '127.0.0.1',
    unix_socket_directories: '',
    hba_file: `${directory}/${HBA_FILE}`,
    [STARTER_SETTING]: starter,
    max_connections: '100',
    // A query of the view of all messages locks every table of batches, of 256 MiB each: enough for 2 TiB.
    max_locks_per_transaction: '256',
    shared_buffers: '128MB',
    wal_compression: 'off',
    max_wal_size: '1GB',
    wal_level: 'minimal',
    max_wal_senders: '0',
    // Compiling a query takes longer than ours run; only some builds can do it.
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
