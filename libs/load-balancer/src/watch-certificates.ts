import type { Clock, Closers } from '@sluice/foundation'
import { CertificateReports, describeCertificates, type Metrics, processAt } from '@sluice/service'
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

/** Reloads the certificate for managers, and reports the expiry of that one and of the one for clients. */
export function watchCertificates({ config, readManagers, metrics, clock, closers, logger }: Needs): void {
  const { tls } = config.credentials
  const all = [config.certificates, tls]
  describeCertificates(metrics, all)
  if (config.certificates === undefined) return
  if (tls !== undefined && tls !== config.certificates)
    closers.add('certificate for managers', tls.watch(logger))
  const stop = new CertificateReports(processAt('load balancer', config), all, clock).forward((reports) => {
    for (const manager of readManagers.managers) manager.relay({ isBulk: false })?.tellCertificates(reports)
  })
  closers.add('certificate reports', stop)
}
