import { fetchDirectly } from '@sluice/service'
import { START_COMMAND } from '../installation.js'
import { httpAddress } from './address.js'
import { listenRejection } from './ports.js'

/** Explains why the public port is unavailable and what to do. Returns undefined if it is available. */
export async function publicPortProblem(host: string, port: number): Promise<string | undefined> {
  const code = await listenRejection(host, port)
  if (code === undefined) return undefined
  const isOther = code === 'EADDRINUSE' && (await isSluice(host, port))
  return isOther
    ? `Port ${port} is in use by another Sluice cluster, with a different data directory; ${advice(port)}`
    : portProblem(code, host, port)
}

/**
 * Turns a listen error into a message for the user.
 * @param code the error code, such as EADDRINUSE
 * @param remedy the advice to give if another port would help
 */
export function portProblem(code: string, host: string, port: number, remedy = advice(port)): string {
  switch (code) {
    case 'EADDRINUSE':
      return `Port ${port} is in use by another program; ${remedy}`
    case 'EACCES':
      return `Port ${port} is a privileged port, which this user may not bind; ${remedy}`
    case 'EADDRNOTAVAIL':
    case 'ENOTFOUND':
    case 'EAFNOSUPPORT':
    case 'EINVAL':
      return `SLUICE_HOST=${host} is not an address of this machine (${code}); use 127.0.0.1 for this machine only, or 0.0.0.0 for all interfaces`
    default:
      return `Cannot listen on port ${port} of ${host}: ${code}`
  }
}

function advice(port: number): string {
  const other = port < 1024 ? 8000 + port : port < 65_535 ? port + 1 : port - 1
  return `choose another one, for example: SLUICE_PORT=${other} ${START_COMMAND}`
}

function isSluice(host: string, port: number): Promise<boolean> {
  return fetchDirectly(httpAddress(host, port), { signal: AbortSignal.timeout(500) }).then(
    async (response) => (await response.text()).includes('"service":"sluice"'),
    () => false,
  )
}
