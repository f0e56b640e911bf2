import { LocalCluster } from '@sluice/e2e'
import type { Closers } from '@sluice/foundation'
import type { System } from '../system.js'
import { CONCURRENCY, LARGE_PREFETCH } from '../workloads.js'

export const sluice: System = {
  name: 'sluice',
  title: 'Sluice',
  server: 'Sluice',
  library: '@sluice/client',
  durability: 'fsynced on 2 of 3 nodes',
  workers: `\`work\` with \`concurrency: ${CONCURRENCY}\`. The library adapts its prefetch from ${CONCURRENCY} up to ${LARGE_PREFETCH}, and batches acknowledgements.`,
  start: (closers) => start({ brokers: 3 }, closers),
}

export const single: System = {
  ...sluice,
  name: 'single',
  title: 'Sluice --single',
  durability: 'fsynced on 1 node',
  start: (closers) => start({ brokers: 1, single: true }, closers),
}

async function start(
  shape: { readonly brokers: number; readonly single?: true },
  closers: Closers,
): Promise<string> {
  // Always use the cluster's own PostgreSQL server, even if this process has database settings.
  const env = { DATABASE_URL: undefined, SLUICE_DATABASE_URLS: undefined }
  const cluster = await LocalCluster.start({ ...shape, env })
  closers.add('the cluster', () => cluster.destroy())
  return `http://127.0.0.1:${cluster.port}`
}
