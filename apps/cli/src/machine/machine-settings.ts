import type { ClusterState } from '../data-directory/cluster-file.js'
import type { ClusterSettings } from '../settings/settings.js'
import { DEFAULT_KAFKA_PORT } from '../supervisor/kafka-listener.js'
import { listenRejection } from '../supervisor/ports.js'
import { portProblem } from '../supervisor/public-port.js'
import { reachable } from '../supervisor/address.js'
import { StartRejectedError } from '../supervisor/start-rejected.js'
import { internalPorts, type MachineAddress } from './machine-address.js'
import type { MachineRequest } from '../settings/machine-request.js'

type MachineSettings = ClusterSettings & { readonly kafkaPort: number | 'off' }

/**
 * Adapts the settings of `sluice start` to a machine, which keeps the ports of its previous start.
 * @throws StartRejectedError if a setting cannot apply to a machine
 */
export function machineSettings(
  settings: ClusterSettings,
  request: MachineRequest,
  address: MachineAddress,
  before: ClusterState | undefined,
): MachineSettings {
  const conflicts = [
    ...request.countFlags,
    ...(settings.isSingle === true ? ['--single (SLUICE_SINGLE)'] : []),
    ...(settings.innerPorts === undefined ? [] : ['--inner-ports (SLUICE_INNER_PORTS)']),
    ...(settings.kafkaPort === 0 ? ['--kafka-port 0 (SLUICE_KAFKA_PORT)'] : []),
    ...(settings.databaseUrls.length > 1 ? ['all but one URL in SLUICE_DATABASE_URLS'] : []),
  ]
  if (conflicts.length > 0)
    throw new StartRejectedError(
      `A machine of a cluster runs one process of each kind, on fixed ports; remove ${conflicts.join(' and ')}`,
    )
  const isExternal = settings.databaseUrls.length > 0
  if (before?.machine?.hasServed === true && before.machine.isDatabaseExternal !== isExternal)
    throw new StartRejectedError(
      isExternal
        ? "This machine's data is on its embedded PostgreSQL server; unset DATABASE_URL and SLUICE_DATABASE_URLS, or replace the machine to change servers"
        : "This machine's data is on an external PostgreSQL server; set DATABASE_URL or SLUICE_DATABASE_URLS as before",
    )
  const host = request.isHostSet ? settings.host : address.host
  return {
    ...settings,
    host,
    port: request.isPortSet || before?.machine === undefined ? settings.port : before.port,
    kafkaPort: settings.kafkaPort ?? before?.machine?.kafkaPort ?? DEFAULT_KAFKA_PORT,
    kafkaAdvertisedHost: settings.kafkaAdvertisedHost ?? (reachable(host) === host ? host : address.host),
    brokerCount: 1,
    readManagerCount: 1,
  }
}

/** @throws StartRejectedError unless the machine can listen on all its ports */
export async function checkPorts(
  address: MachineAddress,
  { host, port, kafkaPort }: MachineSettings,
): Promise<void> {
  const foreign = await listenRejection(address.host, 0)
  if (foreign !== undefined)
    throw new StartRejectedError(
      `${address.host} is not an address of this machine (${foreign}); give --address the address of one of its network interfaces`,
    )
  const listeners = [
    ...internalPorts(address).map((one) => ({
      host: address.host,
      port: one,
      flag: '--address <host:port>',
    })),
    { host, port, flag: '--port' },
    ...(kafkaPort === 'off' ? [] : [{ host, port: kafkaPort, flag: '--kafka-port' }]),
  ]
  for (const one of listeners) {
    const remedy = `choose another one with ${one.flag}`
    if (listeners.find((other) => other.port === one.port) !== one)
      throw new StartRejectedError(`Two listeners of this machine need port ${one.port}; ${remedy}`)
    const code = await listenRejection(one.host, one.port)
    if (code !== undefined) throw new StartRejectedError(portProblem(code, one.host, one.port, remedy))
  }
}
