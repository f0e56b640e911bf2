import { listenRejection } from '../../../supervisor/ports.js'
import { publicPortProblem } from '../../../supervisor/public-port.js'
import type { CheckResult } from './finding.js'

/**
 * Checks that the port for clients is either served by this cluster or free to be bound.
 * @param isServed whether a load balancer of this cluster is listening on the port
 */
export async function checkPublicPort({
  host,
  port,
  isServed,
}: {
  readonly host: string
  readonly port: number
  readonly isServed: boolean
}): Promise<CheckResult> {
  if (isServed) return { findings: [], summary: `the cluster is listening on port ${port}` }
  const code = await listenRejection(host, port)
  const sentence = code === undefined ? undefined : await publicPortProblem(host, port)
  if (sentence === undefined) return { findings: [], summary: `port ${port} is free` }
  const [problem, remedy] = sentence.split(/; (.*)/s)
  return {
    findings: [
      {
        code: code === 'EADDRINUSE' ? 'port-in-use' : 'port-refused',
        subject: `${host}:${port}`,
        problem: `${problem}.`,
        remedy: `${capitalised(remedy ?? 'choose another port with SLUICE_PORT')}.`,
      },
    ],
    summary: '',
  }
}

function capitalised(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1)
}
