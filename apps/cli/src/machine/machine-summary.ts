import { Sluice } from '@sluice/client'
import type { ResponseOf } from '@sluice/contracts'
import { networkReason } from '@sluice/foundation'
import { keyToSend, readKeyFile } from '../data-directory/admin-key.js'
import type { DataPaths } from '../data-directory/data-paths.js'
import { addressText, type MachineAddress } from './machine-address.js'

/** Longer than the three seconds for which the cluster waits for a broker that is down. */
const TIMEOUT_MS = 8000

/**
 * Says whether the cluster tolerates the loss of a machine, and how to add one.
 * @param url this machine's load balancer
 */
export async function machineSummary(
  paths: DataPaths,
  address: MachineAddress,
  url: string,
): Promise<string[]> {
  return [
    ...(await faultTolerance(paths, url)),
    '',
    `To add a machine, copy the secret file ${paths.joinToken} to it, and run there:`,
    `sluice start --address <its address> --join ${addressText(address)} --join-token-file join-token`,
  ]
}

async function faultTolerance(paths: DataPaths, url: string): Promise<string[]> {
  const sluice = new Sluice(url, { key: keyToSend(readKeyFile(paths.adminKey)), timeoutMs: TIMEOUT_MS })
  try {
    const overview = await sluice.request('GET', '/overview')
    const { tolerant, reasons } = overview['fault_tolerance'] as ResponseOf<'getOverview'>['fault_tolerance']
    if (tolerant) return ['The cluster tolerates the loss of any one machine.']
    return [
      'The cluster does not tolerate the loss of a machine yet; check again with "sluice health --fault-tolerant".',
      ...reasons.map((reason) => `- ${reason}`),
    ]
  } catch (error) {
    return [`Could not check the cluster's fault tolerance: ${networkReason(error)}`]
  } finally {
    await sluice.close()
  }
}
