import type { IncomingHttpHeaders } from 'node:http'
import { ManagerHeader } from '@sluice/contracts'
import { BrokerError, FEATURE_LEVELS } from '@sluice/domain'
import type { MetadataState } from '@sluice/metadata'
import type { ClusterSecrets } from '@sluice/rpc'
import { isManagerPass } from '@sluice/service'
import type { FastifyInstance } from 'fastify'

interface MetadataCopy {
  readonly state: Pick<MetadataState, 'clusterId' | 'settings'>
  refresh(): Promise<void>
}

/** Keeps a manager's HTTP API to the processes that know the cluster secret (ADR 94). */
export class SecretGuard {
  readonly #secrets: ClusterSecrets
  readonly #metadata: MetadataCopy

  constructor(secrets: ClusterSecrets, metadata: MetadataCopy) {
    this.#secrets = secrets
    this.#metadata = metadata
  }

  /** Probes and metrics collectors send no pass. A load balancer's health check does, so it fails with a wrong secret. */
  attach(app: FastifyInstance): void {
    if (this.#secrets.acceptsNone) return
    app.addHook('onRequest', async ({ headers, routeOptions: { url = '' } }) => {
      const isForMonitoring = url === '/metrics' || url.startsWith('/health/')
      if (!isForMonitoring || headers[ManagerHeader.PASS] !== undefined) await this.check(headers)
    })
  }

  /** @throws BrokerError CLUSTER_SECRET_REQUIRED, or the failure to get the metadata */
  async check(headers: IncomingHttpHeaders): Promise<void> {
    const pass = headers[ManagerHeader.PASS]
    if (this.#secrets.acceptsNone || (typeof pass === 'string' && isManagerPass(this.#secrets, pass))) return
    // Without the metadata, this process cannot tell whether older load balancers may be running.
    if (this.#metadata.state.clusterId === '') await this.#metadata.refresh()
    if (this.#metadata.state.settings.featureLevel < FEATURE_LEVELS.managerPasses) return
    throw new BrokerError(
      'CLUSTER_SECRET_REQUIRED',
      "a manager's port is internal: send the request to a load balancer that has this cluster's secret and version",
      { outcome: 'no' },
    )
  }
}
