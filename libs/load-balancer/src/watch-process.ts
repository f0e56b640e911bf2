import type { Clock, Closers } from '@sluice/foundation'
import { ProcessReports, describeCertificates, type Metrics, processAt } from '@sluice/service'
import type { Logger } from 'pino'
import type { LoadBalancerConfig } from './config.js'
import type { ManagerGroup } from './managers/manager-group.js'

interface Needs {
  readonly config: LoadBalancerConfig
  readonly readManagers: ManagerGroup
  readonly metrics: Metrics
  readonly clock: Clock
  readonly closers: Closers
  readonly logger: Logger
}

/** Reloads the certificate for managers, and reports expiring certificates, stalls and reached limits to the read managers. */
export function watchProcess({ config, readManagers, metrics, clock, closers, logger }: Needs): void {
  const { tls } = config.credentials
  const all = [config.certificates, tls]
  describeCertificates(metrics, all)
  if (config.certificates !== undefined && tls !== undefined && tls !== config.certificates)
    closers.add('certificate for managers', tls.watch(logger))
  const stop = new ProcessReports(processAt('load balancer', config), all, clock).forward((reports) => {
    for (const manager of readManagers.managers) manager.relay({ isBulk: false })?.tellReports(reports)
  })
  closers.add('process reports', stop)
}
