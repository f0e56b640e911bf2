import { existsSync } from 'node:fs'
import { createSecureContext } from 'node:tls'
import { type Clock, parseCertificates } from '@sluice/foundation'
import { EnvReader } from '@sluice/service'
import { readKeyFile } from '../data-directory/admin-key.js'
import { dataPaths } from '../data-directory/data-paths.js'
import type { MachineRequest } from '../settings/machine-request.js'
import type { ClusterSettings } from '../settings/settings.js'
import { StartRejectedError } from '../supervisor/start-rejected.js'
import { certificateNames } from './certificate-names.js'
import { newAuthority, readAuthority } from './cluster-authority.js'
import type { JoinToken } from './join-token.js'
import { isSameAddress, type MachineAddress } from './machine-address.js'
import { MachineCertificate } from './machine-certificate.js'
import type { PeerTls } from './machine-credentials.js'
import type { MachineRecord, TlsMode } from './machine-record.js'
import { hasOwnCertificate } from './tls-env.js'

interface TlsParts {
  readonly settings: ClusterSettings
  readonly baseEnv: Readonly<Record<string, string>>
  readonly clock: Clock
  readonly request: MachineRequest
  readonly address: MachineAddress
  /** Undefined at the machine's first start. */
  readonly stored: MachineRecord | undefined
  readonly token: JoinToken
  /** The last known addresses of the cluster's brokers. */
  readonly members: readonly MachineAddress[]
}

interface PreparedTls {
  readonly mode: TlsMode
  /** Undefined with `off`. It is also maintained while the user's own certificate takes precedence. */
  readonly certificate?: MachineCertificate
  /** Set if the machine's processes will use `certificate`. */
  readonly forPeers?: PeerTls
}

/**
 * Decides how a machine encrypts its traffic. It writes nothing.
 * @throws StartRejectedError, ConfigError
 */
export async function prepareTls(parts: TlsParts): Promise<PreparedTls> {
  const { settings, baseEnv, clock, request, address } = parts
  const mode = chooseMode(parts)
  if (request.tlsNames.length > 0 && (mode === 'off' || hasOwnCertificate(baseEnv)))
    throw new StartRejectedError(
      "SLUICE_MACHINE_TLS_NAMES applies only to a certificate from the cluster's CA, which this machine does not use; remove the setting",
    )
  if (mode === 'off') return { mode }
  const configured = [address.host, settings.kafkaAdvertisedHost ?? address.host, ...request.tlsNames]
  const certificate = new MachineCertificate({
    authority: await chooseAuthority(parts),
    paths: dataPaths(settings.dataDirectory),
    host: address.host,
    names: () => certificateNames(configured, settings.host),
    clock,
  })
  if (hasOwnCertificate(baseEnv)) return { mode, certificate }
  const pem = await certificate.current()
  const isMutual = mode === 'auto'
  const ca = isMutual ? trustedAuthorities(certificate, baseEnv) : undefined
  const context = createSecureContext({ cert: pem, key: pem, ca })
  return { mode, certificate, forPeers: { isMutual, takesPlain: !isMutual, context } }
}

function chooseMode({ request, stored, token }: TlsParts): TlsMode {
  if (stored !== undefined || request.join === undefined) return request.tls ?? stored?.tls ?? 'auto'
  const hasAuthority = token.authority !== undefined
  const mode = request.tls ?? (hasAuthority ? 'auto' : 'off')
  if (hasAuthority === (mode !== 'off')) return mode
  throw new StartRejectedError(
    `The join token is for a cluster ${hasAuthority ? 'with' : 'without'} a CA, so --tls (SLUICE_MACHINE_TLS) cannot be ${mode}; remove the setting`,
  )
}

async function chooseAuthority({ settings, request, stored, token, members }: TlsParts): Promise<string> {
  const { caKey } = dataPaths(settings.dataDirectory)
  const authority = token.authority ?? readAuthority(caKey)
  if (authority !== undefined) return authority
  if (stored === undefined) return newAuthority([])
  if (request.tls === undefined)
    throw new StartRejectedError(`${caKey} is missing; copy it from another machine of the cluster`)
  return newAuthority(members.filter((member) => !isSameAddress(member, stored.address)))
}

/** Returns the cluster's CA, or the user's CA file, which adds other CAs during a change. */
function trustedAuthorities({ issuer }: MachineCertificate, env: NodeJS.ProcessEnv): string {
  const reader = new EnvReader(env)
  if (reader.string('SLUICE_TLS_CA_FILE', { fallback: '' }) === '') return issuer.toString()
  const file = reader.path('SLUICE_TLS_CA_FILE')
  const pem = existsSync(file) ? readKeyFile(file) : undefined
  if (pem !== undefined && parseCertificates(pem, file).some(({ raw }) => raw.equals(issuer.raw))) return pem
  throw new StartRejectedError(
    `${file} (SLUICE_TLS_CA_FILE) does not contain the cluster's CA. Remove the setting, add ca.pem from the data directory to that file, or also set SLUICE_TLS_CERT_FILE and SLUICE_TLS_KEY_FILE`,
  )
}
