import type * as E2e from '@sluice/e2e'
import type { Closers } from '@sluice/foundation'
import { namedProcessesOf } from '../../bench/measured-cluster.js'
import { findCluster } from '../../storage/cluster.js'
import { THIS_CHECKOUT, workspaceUrl } from '../checkout.js'
import type { Deployment, System } from '../system.js'
import { CONCURRENCY, LARGE_PREFETCH } from '../workloads.js'
import { SHARED_POSTGRES } from '../../shared-postgres.js'

type Settings = Readonly<Record<string, string>>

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

/** Returns the cluster and the client library of a built checkout. */
export function clusterOf(name: 'sluice' | 'baseline', checkout: string, env: Settings = {}): System {
  return {
    ...sluice,
    name,
    title: name === 'sluice' ? sluice.title : 'Baseline',
    start: (closers) => start({ brokers: 3, env }, closers, checkout),
  }
}

async function start(
  shape: { readonly brokers: number; readonly single?: true; readonly env?: Settings },
  closers: Closers,
  checkout = THIS_CHECKOUT,
): Promise<Deployment> {
  const { LocalCluster } = (await import(workspaceUrl(checkout, 'e2e'))) as typeof E2e
  // Always use the cluster's own PostgreSQL server, even if this process has database settings.
  const env = {
    ...shape.env,
    DATABASE_URL: undefined,
    SLUICE_DATABASE_URLS: undefined,
    SLUICE_POSTGRES_BINARIES: SHARED_POSTGRES,
  }
  const cluster = await LocalCluster.start({ ...shape, env, isReadable: true })
  closers.add('the cluster', () => cluster.destroy())
  const supervisor = { name: 'supervisor', pid: cluster.supervisorPid }
  return {
    address: `http://127.0.0.1:${cluster.port}`,
    processes: shape.single ? [] : [...namedProcessesOf(cluster), supervisor],
    brokerPorts: findCluster(cluster.dataDirectory).brokers.map(({ port }) => port),
    kafkaBrokers: cluster.kafkaBrokers,
    dataDirectory: cluster.dataDirectory,
    checkout,
  }
}
