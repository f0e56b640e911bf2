import { readFileSync } from 'node:fs'
import { decodeText } from '@sluice/foundation'
import { ClusterSecrets, type RpcCredentials } from '@sluice/rpc'
import { type Certificates, readCertificates } from './certificates.js'
import { ConfigError, type EnvReader } from './env-reader.js'

/**
 * The credentials with which the processes of a cluster authenticate each other. Clients see the same TLS certificate.
 */
export interface Credentials extends RpcCredentials {
  readonly tls: Certificates | undefined
  /** Set if HTTP routes require the cluster secret even from a caller with a certificate of the cluster. */
  readonly needsSecret?: true
}

const SECRET_FILE = 'SLUICE_CLUSTER_SECRET_FILE'

export function readCredentials(reader: EnvReader): Credentials {
  const needsSecret = reader.choice('SLUICE_TLS_REPLACES_SECRET', ['true', 'false'], 'true') === 'false'
  return { secrets: readSecrets(reader), tls: readCertificates(reader), ...(needsSecret && { needsSecret }) }
}

/**
 * A service never invents a secret, which would differ from that of its peers, and never assumes `none`.
 * @throws ConfigError if the settings have neither a cluster secret nor `none`
 */
export function checkSecretIsChosen({ secrets }: Credentials): void {
  if (secrets !== ClusterSecrets.NONE) return
  throw new ConfigError([
    `SLUICE_CLUSTER_SECRET is not set: give every process of the cluster the same secret, from "openssl rand -hex 32", there or in ${SECRET_FILE}. If the cluster is running without one, restart each process with "<secret>,none", and then with "<secret>". "none" alone gives full access to every program that can reach an internal port`,
  ])
}

/** Returns `ClusterSecrets.NONE` itself only if neither setting is present. */
function readSecrets(reader: EnvReader): ClusterSecrets {
  const file = secretFileOf(reader)
  const written = reader.parse(
    'SLUICE_CLUSTER_SECRET',
    (text) => ClusterSecrets.parse(text),
    ClusterSecrets.NONE,
  )
  if (file === undefined) return written
  if (written !== ClusterSecrets.NONE)
    reader.reject(`SLUICE_CLUSTER_SECRET and ${SECRET_FILE} are both set; set only one of them`)
  const parse = (): ClusterSecrets => ClusterSecrets.parse(decodeText(readFileSync(file), file))
  return reader.parse(SECRET_FILE, parse, ClusterSecrets.NONE)
}

/** Returns the absolute path of the cluster secret file, or undefined if the settings name none. */
export function secretFileOf(reader: EnvReader): string | undefined {
  return reader.string(SECRET_FILE, { fallback: '' }) === '' ? undefined : reader.path(SECRET_FILE)
}
