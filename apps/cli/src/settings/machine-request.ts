import { EnvReader } from '@sluice/service'
import type { SettingsFlags } from './settings.js'
import { isCertificateName } from '../machine/certificate-names.js'
import { type MachineAddress, parseMachineAddress } from '../machine/machine-address.js'
import { TLS_MODES, type TlsMode } from '../machine/machine-record.js'

export const JOIN_NEEDS_TOKEN =
  '--join (SLUICE_JOIN) and --join-token-file (SLUICE_JOIN_TOKEN_FILE) must be set together to join a cluster'

const NAMES_MAX = 100

export interface MachineFlags {
  readonly address?: string
  readonly join?: string
  readonly joinTokenFile?: string
  readonly tls?: string
}

/** What the flags and settings of `sluice start` say about a machine. Its data directory supplies the rest. */
export interface MachineRequest {
  readonly address: MachineAddress | undefined
  /** Another machine of the cluster, which a new machine joins, and at which a member looks for its peers. */
  readonly join: { readonly target: MachineAddress; readonly tokenFile: string | undefined } | undefined
  readonly tls: TlsMode | undefined
  /** Additional host names and IP addresses for the machine's certificate. */
  readonly tlsNames: readonly string[]
  readonly isHostSet: boolean
  readonly isPortSet: boolean
  /** The flags that ask for more than one process of a kind. */
  readonly countFlags: readonly string[]
}

/** @throws ConfigError that lists every invalid setting */
export function readMachineRequest(
  env: NodeJS.ProcessEnv,
  flags: MachineFlags & SettingsFlags,
): MachineRequest {
  const reader = new EnvReader({
    ...env,
    ...(flags.address !== undefined && { SLUICE_MACHINE_ADDRESS: flags.address }),
    ...(flags.join !== undefined && { SLUICE_JOIN: flags.join }),
    ...(flags.joinTokenFile !== undefined && { SLUICE_JOIN_TOKEN_FILE: flags.joinTokenFile }),
    ...(flags.tls !== undefined && { SLUICE_MACHINE_TLS: flags.tls }),
  })
  const isSet = (name: string): boolean => reader.string(name, { fallback: '' }) !== ''
  // An empty flag is an error: an unset shell variable must not turn a join into a new cluster.
  const hasAddress = flags.address !== undefined || isSet('SLUICE_MACHINE_ADDRESS')
  const hasTarget = flags.join !== undefined || isSet('SLUICE_JOIN')
  const hasToken = flags.joinTokenFile !== undefined || isSet('SLUICE_JOIN_TOKEN_FILE')
  const address = hasAddress ? reader.parse('SLUICE_MACHINE_ADDRESS', parseMachineAddress) : undefined
  const target = hasTarget ? reader.parse('SLUICE_JOIN', parseMachineAddress) : undefined
  const tokenFile = hasToken ? reader.path('SLUICE_JOIN_TOKEN_FILE') : undefined
  const tls = isSet('SLUICE_MACHINE_TLS') ? reader.choice('SLUICE_MACHINE_TLS', TLS_MODES, 'auto') : undefined
  const tlsNames = reader.parse('SLUICE_MACHINE_TLS_NAMES', parseNames, [])
  if (hasToken && !hasTarget) reader.reject(JOIN_NEEDS_TOKEN)
  if (hasTarget && !hasAddress)
    reader.reject("--join needs this machine's own address in --address (SLUICE_MACHINE_ADDRESS)")
  reader.finish()
  const counts = [
    ['--brokers', 'SLUICE_BROKER_COUNT', flags.brokers],
    ['--read-managers', 'SLUICE_READ_MANAGER_COUNT', flags.readManagers],
    ['--write-managers', 'SLUICE_WRITE_MANAGER_COUNT', flags.writeManagers],
    ['--load-balancers', 'SLUICE_LOAD_BALANCER_COUNT', flags.loadBalancers],
  ] as const
  return {
    address,
    join: target && { target, tokenFile },
    tls,
    tlsNames,
    isHostSet: isSet('SLUICE_HOST'),
    isPortSet: flags.port !== undefined || isSet('SLUICE_PORT'),
    countFlags: counts
      .filter(([, name, value]) => Number(value ?? reader.string(name, { fallback: '1' })) > 1)
      .map(([flag, name]) => `${flag} (${name})`),
  }
}

function parseNames(text: string): readonly string[] {
  const names = text.split(',').map((name) => name.trim())
  if (names.length <= NAMES_MAX && names.every(isCertificateName)) return names
  throw new Error(
    `must be a comma-separated list of at most ${NAMES_MAX} host names or IP addresses, without ports, not "${text}"`,
  )
}
