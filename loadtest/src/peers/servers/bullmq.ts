import { freePort } from '@sluice/foundation'
import type { System } from '../system.js'
import { CONCURRENCY } from '../workloads.js'
import { findProgram, foldersOf } from './find-program.js'
import { startJobDatabase } from './postgres.js'
import { checkListens, ServerProcess } from './server-process.js'
import { temporaryFolder } from './temporary-folder.js'

export const bullmq: System = {
  name: 'bullmq',
  title: 'BullMQ on Redis',
  server: 'Redis',
  library: 'bullmq',
  durability: 'fsynced on 1 node',
  workers: `A \`Worker\` with \`concurrency: ${CONCURRENCY}\`, which does not prefetch. Completed jobs are removed.`,
  checkInstalled: () => void programFile(),
  async start(closers, signal) {
    const port = await freePort()
    const settings = {
      bind: '127.0.0.1',
      port: String(port),
      dir: await temporaryFolder('redis', closers),
      appendonly: 'yes',
      appendfsync: 'always',
      // The append-only file makes snapshots unnecessary.
      save: '',
    }
    const args = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, value])
    const server = new ServerProcess(programFile(), args, process.env)
    closers.add('redis-server', () => server.stop())
    await server.ready(() => checkListens(port), signal)
    return { address: `redis://127.0.0.1:${port}` }
  },
}

export const bullmqPostgres: System = {
  name: 'bullmq-postgres',
  title: 'BullMQ on PostgreSQL',
  server: 'PostgreSQL',
  library: 'bullmq',
  durability: 'fsynced on 1 node',
  workers: bullmq.workers,
  start: startJobDatabase,
}

function programFile(): string {
  return findProgram('redis-server', foldersOf(process.env['PATH']))
}
