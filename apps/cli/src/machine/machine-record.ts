import type { MachineAddress } from './machine-address.js'

/**
 * With `auto`, the cluster's CA issues the machine's certificate, and TLS is required. With `accept`, the machine has that
 * certificate, but still accepts and opens plaintext connections. The user's own certificate takes precedence in every mode.
 */
export const TLS_MODES = ['auto', 'accept', 'off'] as const
export type TlsMode = (typeof TLS_MODES)[number]

/** The part of `cluster.json` that makes a data directory one machine of a cluster. */
export interface MachineRecord {
  readonly address: MachineAddress
  /** The cluster's brokers when this machine joined. Empty on the machine that created the cluster. */
  readonly seeds: readonly MachineAddress[]
  readonly kafkaPort: number | 'off'
  /** Name of the broker's database. */
  readonly database: string
  readonly isDatabaseExternal: boolean
  readonly tls: TlsMode
  /** True once the machine has been ready. */
  readonly hasServed: boolean
}

export function parseMachineRecord(value: unknown): MachineRecord {
  const fields = (value ?? {}) as Record<string, unknown>
  const { address, seeds, kafkaPort, database, isDatabaseExternal, hasServed } = fields
  // Versions before 0.11.0 have no CA, and drop this field.
  const tls = TLS_MODES.find((mode) => mode === (fields['tls'] ?? 'off'))
  if (
    !isAddress(address) ||
    !Array.isArray(seeds) ||
    !seeds.every(isAddress) ||
    (kafkaPort !== 'off' && typeof kafkaPort !== 'number') ||
    typeof database !== 'string' ||
    typeof isDatabaseExternal !== 'boolean' ||
    tls === undefined ||
    typeof hasServed !== 'boolean'
  )
    throw new Error('machine is not valid')
  return { address, seeds, kafkaPort, database, isDatabaseExternal, tls, hasServed }
}

export function isAddress(value: unknown): value is MachineAddress {
  const { host, port } = (value ?? {}) as Record<string, unknown>
  return typeof host === 'string' && Number.isSafeInteger(port)
}
