import { join } from 'node:path'
import type { Clock } from '@sluice/foundation'
import type { PostgresTemplate } from '@sluice/postgres'
import type { DataPaths } from './data-paths.js'
import { type DatabaseServer, ExistingServers } from './database-server.js'
import { EmbeddedPostgres } from './embedded-postgres.js'
import type { ClusterSettings } from './settings.js'
import type { Terminal } from './terminal.js'

/** @param changed called when the server's process is another one */
export type OpenDatabases = (
  paths: DataPaths,
  port: number | undefined,
  changed: () => void,
) => Promise<DatabaseServer>

/**
 * Uses the PostgreSQL servers that the settings name, or else starts the embedded one.
 * @param options.durable false gives up crash safety for speed, for data that is thrown away
 */
export function databaseOpener(
  settings: ClusterSettings,
  terminal: Terminal,
  clock: Clock,
  { durable } = { durable: true },
): OpenDatabases {
  return async (paths, port, changed) => {
    if (settings.databaseUrls.length > 0) return new ExistingServers(settings.databaseUrls)
    return EmbeddedPostgres.start({
      dataDirectory: paths.postgres,
      logFile: join(paths.logs, 'postgres.log'),
      port,
      durable,
      template: await brokerTemplate(settings),
      restartDelayMs: settings.restartDelayMs,
      terminal,
      clock,
      changed,
    })
  }
}

/** A data directory in which the database of each broker is created and migrated. */
async function brokerTemplate(settings: ClusterSettings): Promise<PostgresTemplate | undefined> {
  const { cacheDirectory, brokerCount, databasePrefix } = settings
  if (cacheDirectory === undefined) return undefined
  const { migrateDatabase, migrationsDigest } = await import('@sluice/persistence')
  return {
    cacheDirectory,
    key: `${databasePrefix} ${brokerCount} ${await migrationsDigest()}`,
    fill: async (server) => {
      for (let number = 1; number <= brokerCount; number++)
        await migrateDatabase({
          url: await server.createDatabase(`${databasePrefix}${number}`),
          mayBeOff: ['fsync', 'full_page_writes'],
          applicationName: 'sluice',
        })
    },
  }
}
