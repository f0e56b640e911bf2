import { isPublicHost, PublicAccessError } from '@sluice/service'
import type { Logger } from 'pino'
import type { BrokerConfig } from '../config.js'
import type { NodeIdentity } from './node-identity.js'

/**
 * A broker that other machines reach answers everybody there when it has no cluster secret. One that ran with a version without
 * secrets goes on as it was, with a warning.
 * @throws PublicAccessError
 */
export async function checkPublicAccess(
  { host, credentials, access }: Pick<BrokerConfig, 'host' | 'credentials' | 'access'>,
  { since }: Pick<NodeIdentity, 'since'>,
  logger: Logger,
): Promise<void> {
  if (credentials.secrets.isSet || access.isOpen || !(await isPublicHost(host))) return
  const problem = `other machines reach BROKER_HOST=${host}, and this broker answers everybody: set the same SLUICE_CLUSTER_SECRET for all processes of the cluster, or SLUICE_ACCESS=open where the network is trusted`
  if (since !== '') throw new PublicAccessError(problem)
  logger.warn(`${problem}. This broker was made by an earlier version and goes on as it was`)
}
