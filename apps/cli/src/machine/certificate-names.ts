import type { X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { hostname, networkInterfaces } from 'node:os'
import { reachable } from '../supervisor/address.js'

/**
 * Lists the names under which a machine can be reached.
 * @param host the address on which it serves clients
 */
export function certificateNames(configured: readonly string[], host: string): readonly string[] {
  const served = reachable(host) === host ? [host] : interfaceAddresses()
  const names = [...configured, ...served, hostname(), 'localhost', '127.0.0.1', '::1']
  return [...new Set(names.filter(isCertificateName))]
}

export function isCertificateName(name: string): boolean {
  return isIP(name) === 0 ? /^\w[\w.-]{0,252}$/.test(name) : !name.includes('%')
}

export function includesHost(certificate: X509Certificate, host: string): boolean {
  return (isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host)) !== undefined
}

function interfaceAddresses(): readonly string[] {
  try {
    return Object.values(networkInterfaces()).flatMap((all = []) => all.map(({ address }) => address))
  } catch {
    // A sandbox without netlink sockets hides the interfaces. The configured names remain.
    return []
  }
}
