import { createServer, type Server } from 'node:net'
import type { PortClaims } from './port-claims.js'
import { StartRejectedError } from './start-rejected.js'

/** An inclusive range of ports. */
export interface PortRange {
  readonly first: number
  readonly last: number
}

export interface PortRequest {
  readonly name: string
  /** Ports to try first, in order. If all are taken, the operating system chooses one. */
  readonly preferred: readonly number[]
  /** If set, the port is always chosen from this range. */
  readonly range?: PortRange | undefined
  /** The host on which the port must be free, if it differs from the host of the other ports. */
  readonly host?: string
  /** If set, only a preferred port will do, and this is the advice to give when none is available. */
  readonly remedy?: string
}

/**
 * The ports to try when no preferred port is free. Port 0 lets the operating system choose. It is listed several times,
 * because another cluster may have reserved the chosen port.
 */
const ANY_PORT: readonly number[] = [0, 0, 0, 0, 0]

/** Returns the error code, such as EADDRINUSE, or undefined if the port is available. */
export async function listenRejection(host: string, port: number): Promise<string | undefined> {
  const probe = await tryListen(host, port)
  if (typeof probe === 'string') return probe
  await closed(probe)
  return undefined
}

/**
 * Chooses and reserves a distinct port for each process, so that clusters that start concurrently do not collide. Each
 * port stays bound until all have been chosen.
 */
export async function choosePorts(
  host: string,
  requests: readonly PortRequest[],
  claims: PortClaims,
): Promise<Map<string, number>> {
  const ports = new Map<string, number>()
  const probes: Server[] = []
  try {
    for (const request of requests) {
      const probe = await firstFree(request.host ?? host, request, claims)
      probes.push(probe)
      const address = probe.address()
      if (address === null || typeof address === 'string')
        throw new Error('the socket opened to find a free port has no port number')
      ports.set(request.name, address.port)
    }
    return ports
  } finally {
    await Promise.all(probes.map(closed))
  }
}

async function firstFree(host: string, request: PortRequest, claims: PortClaims): Promise<Server> {
  for (const port of candidates(request)) {
    const probe = await tryListen(host, port)
    if (probe === 'EADDRINUSE' || probe === 'EACCES') continue
    if (typeof probe === 'string') throw new Error(`cannot listen on ${host}: ${probe}`)
    const address = probe.address()
    if (address !== null && typeof address !== 'string' && claims.claim(address.port)) return probe
    await closed(probe)
  }
  if (request.remedy !== undefined)
    throw new StartRejectedError(
      `The ${request.name} needs port ${request.preferred.join(' or ')}, which is in use or privileged; ${request.remedy}`,
    )
  if (request.range === undefined) throw new Error(`no port is free on ${host}`)
  throw new StartRejectedError(
    `No port from ${request.range.first} to ${request.range.last} is free for ${request.name}: give --inner-ports or SLUICE_INNER_PORTS a larger range`,
  )
}

function candidates({ preferred, range, remedy }: PortRequest): readonly number[] {
  if (remedy !== undefined) return preferred
  if (range === undefined) return [...preferred, ...ANY_PORT]
  const { first, last } = range
  const all = Array.from({ length: last - first + 1 }, (_, i) => first + i)
  return [...preferred.filter((port) => port >= first && port <= last), ...all]
}

/** Returns the listening server, or the error code. */
function tryListen(host: string, port: number): Promise<Server | string> {
  return new Promise((resolve) => {
    const server = createServer()
    server.unref()
    server.once('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message))
    server.listen({ host, port, exclusive: true }, () => resolve(server))
  })
}

function closed(server: Server): Promise<void> {
  return new Promise((resolve) => {
    server.close(() => resolve())
  })
}
