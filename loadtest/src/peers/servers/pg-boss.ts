import { chmod } from 'node:fs/promises'
import path from 'node:path'
import { startPostgres } from '@sluice/postgres'
import { PG_BOSS_WORK_OPTIONS } from '../client/pg-boss-options.js'
import type { System } from '../system.js'
import { CONCURRENCY } from '../workloads.js'
import { temporaryFolder } from './temporary-folder.js'

const { batchSize, pollingIntervalSeconds } = PG_BOSS_WORK_OPTIONS

export const pgBoss: System = {
  name: 'pg-boss',
  title: 'pg-boss',
  server: 'PostgreSQL',
  library: 'pg-boss',
  durability: 'fsynced on 1 node',
  workers: `${CONCURRENCY} workers that fetch and complete batches of up to ${batchSize} jobs. They poll every ${pollingIntervalSeconds} s, which is the minimum.`,
  async start(closers) {
    const folder = await temporaryFolder('postgres', closers)
    // PostgreSQL may run as another user.
    await chmod(folder, 0o755)
    const server = await startPostgres({ dataDirectory: path.join(folder, 'data'), durable: true })
    closers.add('PostgreSQL', () => server.stop())
    return server.createDatabase('jobs')
  },
}
