import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { connect } from 'node:tls'
import { checkPrivateKey, messageOf, parseCertificates } from '@sluice/foundation'
import { readKeyFile } from '../data-directory/admin-key.js'
import { StartRejectedError } from '../supervisor/start-rejected.js'
import { addressText, type MachineAddress } from './machine-address.js'

const NAME_PREFIX = 'Sluice cluster CA '
const PROBE_TIMEOUT_MS = 3000

/**
 * Returns the CA's private key and certificate, or undefined if the file does not exist.
 * @throws StartRejectedError if the file is damaged
 */
export function readAuthority(path: string): string | undefined {
  if (!existsSync(path)) return undefined
  try {
    const authority = readKeyFile(path)
    checkPrivateKey(parseCertificates(authority, path)[0]!, authority, path)
    return authority
  } catch (cause) {
    throw new StartRejectedError(
      `The cluster's CA cannot be read: ${messageOf(cause)}; copy ${path} from another machine of the cluster`,
      { cause },
    )
  }
}

/**
 * Creates the cluster's CA.
 * @throws StartRejectedError if a running peer already has one, because machines with different CAs cannot connect
 */
export async function newAuthority(peers: readonly MachineAddress[]): Promise<string> {
  const found = await Promise.all(peers.map(hasAuthority))
  const peer = peers[found.indexOf(true)]
  if (peer !== undefined)
    throw new StartRejectedError(
      `The machine at ${addressText(peer)} already has the cluster's CA; copy the file ca.key from its data directory to this one`,
    )
  return (await import('./x509.js')).createAuthority(NAME_PREFIX + randomBytes(8).toString('hex'))
}

/** Only reads the peer's certificate, which this machine cannot verify yet. */
function hasAuthority({ host, port }: MachineAddress): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, rejectUnauthorized: false, timeout: PROBE_TIMEOUT_MS })
    const finish = (isFound: boolean): void => {
      socket.destroy()
      resolve(isFound)
    }
    socket.on('secureConnect', () =>
      finish(socket.getPeerX509Certificate()?.issuer.startsWith(`CN=${NAME_PREFIX}`) === true),
    )
    for (const event of ['error', 'timeout', 'close']) socket.on(event, () => finish(false))
  })
}
