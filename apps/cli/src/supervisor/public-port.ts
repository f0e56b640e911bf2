import { get } from 'node:http'
import { START_COMMAND } from '../installation.js'
import { listenRefusal } from './ports.js'
import { reachable } from './readiness.js'

/** One sentence that says what to do when nothing can listen on the public port; undefined when a server can. */
export async function publicPortProblem(host: string, port: number): Promise<string | undefined> {
  const code = await listenRefusal(host, port)
  if (code === undefined) return undefined
  const isOther = code === 'EADDRINUSE' && (await isSluice(host, port))
  return isOther
    ? `Port ${port} is in use by another Sluice cluster, with a data directory of its own; ${advice(port)}`
    : portProblem(code, host, port)
}

/**
 * @param code with which the system refuses to listen there
 * @param remedy what to do when another port would help
 */
export function portProblem(code: string, host: string, port: number, remedy = advice(port)): string {
  switch (code) {
    case 'EADDRINUSE':
      return `Port ${port} is in use by another program; ${remedy}`
    case 'EACCES':
      return `Port ${port} is not for this user: the system keeps low ports for the administrator; ${remedy}`
    case 'EADDRNOTAVAIL':
    case 'ENOTFOUND':
    case 'EAFNOSUPPORT':
    case 'EINVAL':
      return `SLUICE_HOST=${host} is no address of this machine (${code}); 127.0.0.1 is this machine only, 0.0.0.0 every network it is on`
    default:
      return `Nothing can listen on port ${port} of ${host}: ${code}`
  }
}

function advice(port: number): string {
  const other = port < 1024 ? 8000 + port : port < 65_535 ? port + 1 : port - 1
  return `choose another one, for example: SLUICE_PORT=${other} ${START_COMMAND}`
}

/** Asks whoever listens there for its name. */
function isSluice(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const call = get(
      { host: reachable(host), port, path: '/', agent: false, signal: AbortSignal.timeout(500) },
      (response) => {
        let text = ''
        response.setEncoding('utf8')
        response.on('data', (chunk: string) => {
          if (text.length < 65_536) text += chunk
        })
        response.once('end', () => resolve(text.includes('"service":"sluice"')))
        response.once('error', () => resolve(false))
      },
    )
    call.once('error', () => resolve(false))
  })
}
