import { PgBoss } from 'pg-boss'
import type { Deployment } from '../system.js'
import { CONCURRENCY } from '../workloads.js'
import type { Driver, Worker, WorkerOptions } from './driver.js'
import { PG_BOSS_WORK_OPTIONS } from './pg-boss-options.js'
import { untilAcknowledged } from './until-acknowledged.js'

interface JobData {
  readonly body: string
}

export async function openDriver({ address: url }: Deployment): Promise<Driver> {
  const boss = await new PgBoss(url).start()
  const { rows } = await boss.getDb().executeSql('SHOW server_version', [])
  const [{ server_version: serverVersion }] = rows as [{ readonly server_version: string }]
  return {
    serverVersion,
    async createQueue(name) {
      await boss.createQueue(name)
      return {
        publish: (body) => boss.send(name, { body }),
        insert: (bodies) =>
          boss.insert(
            name,
            bodies.map((body) => ({ data: { body } })),
          ),
        startWorker: (options) => startWorker(boss, name, options),
      }
    },
  }
}

async function startWorker(boss: PgBoss, name: string, { handle, onError }: WorkerOptions): Promise<Worker> {
  await analyze(boss, name)
  boss.on('error', onError)
  for (let started = 0; started < CONCURRENCY; started++)
    await boss.work<JobData>(name, PG_BOSS_WORK_OPTIONS, (jobs) => {
      for (const { data } of jobs) handle(data.body)
      return Promise.resolve()
    })
  return {
    async stop() {
      await boss.offWork(name)
      await untilAcknowledged(() => countUnfinished(boss, name))
      boss.off('error', onError)
    },
  }
}

/** Counts in the database, because pg-boss caches its own counts. */
async function countUnfinished(boss: PgBoss, queue: string): Promise<number> {
  const query = "SELECT count(*)::int AS count FROM pgboss.job WHERE name = $1 AND state < 'completed'"
  const { rows } = await boss.getDb().executeSql(query, [queue])
  return (rows as [{ readonly count: number }])[0].count
}

/**
 * Collects the statistics that autovacuum would have for a long-lived queue. Without them, PostgreSQL chooses a plan
 * that takes seconds to complete one batch.
 */
async function analyze(boss: PgBoss, queue: string): Promise<void> {
  const database = boss.getDb()
  const { rows } = await database.executeSql('SELECT table_name FROM pgboss.queue WHERE name = $1', [queue])
  const [{ table_name: table }] = rows as [{ readonly table_name: string }]
  await database.executeSql(`ANALYZE pgboss.${table}`, [])
}
