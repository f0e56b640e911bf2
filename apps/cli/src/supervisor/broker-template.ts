import { migrateDatabase, migrationsDigest } from '@sluice/persistence'
import type { PostgresTemplate } from '@sluice/postgres'
import type { ClusterSettings } from '../settings/settings.js'

/** Describes a cached PostgreSQL data directory in which each broker's database is already created and migrated. */
export async function brokerTemplate(
  cacheDirectory: string,
  { brokerCount, databasePrefix }: ClusterSettings,
): Promise<PostgresTemplate> {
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
