import { PG_BOSS_WORK_OPTIONS } from '../client/pg-boss-options.js'
import type { System } from '../system.js'
import { CONCURRENCY } from '../workloads.js'
import { startJobDatabase } from './postgres.js'

const { batchSize, pollingIntervalSeconds } = PG_BOSS_WORK_OPTIONS

export const pgBoss: System = {
  name: 'pg-boss',
  title: 'pg-boss',
  server: 'PostgreSQL',
  library: 'pg-boss',
  durability: 'fsynced on 1 node',
  workers: `${CONCURRENCY} workers that fetch and complete batches of up to ${batchSize} jobs. They poll every ${pollingIntervalSeconds} s, which is the minimum.`,
  start: startJobDatabase,
}
