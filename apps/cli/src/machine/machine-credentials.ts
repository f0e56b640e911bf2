import { X509Certificate } from 'node:crypto'
import { readAccessSettings } from '@sluice/access'
import { type Certificates, type Credentials, EnvReader, readCredentials } from '@sluice/service'
import { StartRejectedError } from '../supervisor/start-rejected.js'
import { includesHost } from './certificate-names.js'
import type { JoinToken } from './join-token.js'

/** What a connection to another machine needs. */
export type PeerTls = Pick<Certificates, 'isMutual' | 'takesPlain' | 'context'>

export interface MachineCredentials extends Pick<Credentials, 'secrets'> {
  readonly tls: PeerTls | undefined
  readonly adminKeyHash: string
}

/**
 * Validates a machine's secrets and TLS settings as its processes will, before any of them is stored.
 * @param issued the certificate from the cluster's CA, if the machine uses it
 * @throws ConfigError, StartRejectedError
 */
export function machineCredentials(
  token: JoinToken,
  host: string,
  env: NodeJS.ProcessEnv,
  issued?: PeerTls,
): MachineCredentials {
  const reader = new EnvReader({
    ...env,
    SLUICE_CLUSTER_SECRET: token.clusterSecret,
    SLUICE_CLUSTER_SECRET_FILE: '',
    SLUICE_ADMIN_KEY: token.adminKey,
    SLUICE_ADMIN_KEY_FILE: '',
    ...(issued && { SLUICE_TLS_CA_FILE: '' }),
  })
  const { secrets, tls } = readCredentials(reader)
  const { adminKeyHash } = readAccessSettings(reader)
  reader.finish()
  if (secrets.acceptsNone || adminKeyHash === undefined)
    throw new StartRejectedError(
      'The cluster secret and the admin key of a machine must not be empty, and the secret must not include "none"',
    )
  if (tls !== undefined && !tls.isMutual && !tls.takesPlain)
    throw new StartRejectedError(
      'With SLUICE_TLS_CERT_FILE, machines also need SLUICE_TLS_CA_FILE to connect to each other. To use TLS only for clients, set LOAD_BALANCER_TLS_CERT_FILE instead',
    )
  if (tls?.isMutual === true && !includesHost(new X509Certificate(tls.texts.cert), host))
    throw new StartRejectedError(
      `The certificate in SLUICE_TLS_CERT_FILE is not valid for ${host}; add that address to its subject alternative names`,
    )
  return { secrets, tls: issued ?? tls, adminKeyHash }
}
