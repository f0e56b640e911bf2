import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { type PostgresOptions, type PostgresServer, startPostgres } from './postgres-server.js'
import { makeTemporaryFolder } from './temporary-folder.js'

interface TemporaryServer {
  readonly port: number
  url(database: string): string
  createDatabase(name: string): Promise<string>
  stop(): Promise<void>
}

/**
 * Starts a PostgreSQL server for tests, with its data in the system's temporary directory. Removes data that killed
 * processes left there under the same name.
 *
 * @param name letters and digits
 * @throws PostgresStartError
 */
export async function startTemporaryPostgres({
  name,
  binaries,
}: { readonly name: string } & Pick<PostgresOptions, 'binaries'>): Promise<TemporaryServer> {
  const home = makeTemporaryFolder(name)
  const remove = (): void => rmSync(home, { recursive: true, force: true, maxRetries: 3 })
  let server: PostgresServer
  try {
    server = await startPostgres({ dataDirectory: join(home, 'data'), durable: false, binaries })
  } catch (error) {
    remove()
    throw error
  }
  return {
    port: server.port,
    url: (database) => server.url(database),
    createDatabase: (database) => server.createDatabase(database),
    stop: async () => {
      await server.stop()
      remove()
    },
  }
}
