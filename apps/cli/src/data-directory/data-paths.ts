import { join } from 'node:path'

/** Where things lie in a data directory. */
export interface DataPaths {
  readonly directory: string
  readonly lock: string
  readonly clusterFile: string
  readonly logs: string
  readonly postgres: string
  /** Holds the first key, where `sluice start` has turned access control on. */
  readonly adminKey: string
  /** There while a backup is restored into the directory: what is in it is not whole yet. */
  readonly unfinishedRestore: string
}

export function dataPaths(directory: string): DataPaths {
  return {
    directory,
    lock: join(directory, 'sluice.lock'),
    clusterFile: join(directory, 'cluster.json'),
    logs: join(directory, 'logs'),
    postgres: join(directory, 'postgres'),
    adminKey: join(directory, 'admin.key'),
    unfinishedRestore: join(directory, 'unfinished-restore'),
  }
}
