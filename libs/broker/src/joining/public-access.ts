import { isPublicHost, PublicAccessError } from '@sluice/service'
import type { Logger } from 'pino'
import type { BrokerConfig } from '../config.js'
import type { NodeIdentity } from './node-identity.js'

/**
 * Rejects the start of a broker that other machines can reach but that has no cluster secret. A broker whose data
 * directory predates cluster secrets still starts, with a warning.
 * @throws PublicAccessError
 */
export async function checkPublicAccess(
  { host, credentials, access }: Pick<BrokerConfig, 'host' | 'credentials' | 'access'>,
  { since }: Pick<NodeIdentity, 'since'>,
  logger: Logger,
): Promise<void> {
  if (credentials.secrets.isSet || access.isOpen || !(await isPublicHost(host))) return
  const problem = `BROKER_HOST=${host} is reachable from other machines, and this broker accepts unauthenticated requests: set the same SLUICE_CLUSTER_SECRET for all processes of the cluster, or SLUICE_ACCESS=open if the network is trusted`
  if (since !== '') throw new PublicAccessError(problem)
  logger.warn(
    `${problem}. The broker is starting anyway, because an earlier version created its data directory`,
  )
}
