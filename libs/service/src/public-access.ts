import { lookup } from 'node:dns/promises'
import { BlockList, isIPv6 } from 'node:net'
import type { Logger } from 'pino'
import { type BrowserSettings, readBrowserSettings } from './browser-settings.js'
import type { EnvReader } from './env-reader.js'

/** The settings that govern requests from other machines and from web pages. */
export interface PublicAccess {
  /** `SLUICE_ACCESS=open`: any client that can reach the process may use it. */
  readonly isOpen: boolean
  /** Whether an admin key is configured, so that clients need an access key. */
  readonly hasClientKey: boolean
  readonly browsers: BrowserSettings
}

export function readPublicAccess(reader: EnvReader): PublicAccess {
  const isGiven = (name: string): boolean => reader.string(name, { fallback: '' }) !== ''
  return {
    isOpen: reader.choice('SLUICE_ACCESS', ['guarded', 'open'], 'guarded') === 'open',
    hasClientKey: ['SLUICE_ADMIN_KEY', 'SLUICE_ADMIN_KEY_FILE'].some(isGiven),
    browsers: readBrowserSettings(reader),
  }
}

/**
 * The access control states of a cluster. `guarded`: clients need access keys. `open`: they do not. `older`: they do
 * not, and the cluster was created by a version that had no access keys.
 */
export const OPENNESS = ['guarded', 'older', 'open'] as const
export type Openness = (typeof OPENNESS)[number]

/** A process would listen on a public address without access control. */
class PublicAccessError extends Error {
  override readonly name = 'PublicAccessError'
}

const LOOPBACK = new BlockList()
LOOPBACK.addSubnet('127.0.0.0', 8, 'ipv4')
LOOPBACK.addAddress('::1', 'ipv6')

/** Returns whether other machines can reach a server that listens on this host. */
export async function isPublicHost(
  host: string,
  resolve = (name: string) => lookup(name, { all: true }),
): Promise<boolean> {
  try {
    const found = await resolve(host.replace(/^\[(.+)\]$/, '$1'))
    return found.some(({ address }) => !LOOPBACK.check(address, isIPv6(address) ? 'ipv6' : 'ipv4'))
  } catch {
    // Listening on the host will fail too, with a more useful error.
    return false
  }
}

const CLIENT_REMEDY =
  'set an admin key (SLUICE_ADMIN_KEY or SLUICE_ADMIN_KEY_FILE), or SLUICE_ACCESS=open if the network is trusted'

/** Returns why a client-facing process may not listen on this host, or undefined if it may. */
export async function openAddressProblem(
  setting: string,
  host: string,
  { isOpen, hasClientKey }: PublicAccess,
): Promise<string | undefined> {
  if (isOpen || hasClientKey || !(await isPublicHost(host))) return undefined
  return `${setting}=${host} is reachable from other machines, and clients need no key: ${CLIENT_REMEDY}`
}

/**
 * Decides whether a manager or load balancer that other machines can reach has to exit, because its cluster requires no
 * access key. It keeps running, with a warning, if the cluster was created by a version without access keys. It also
 * runs until it first reaches a cluster, because it has nothing to expose before that.
 *
 * @param problem the result of `openAddressProblem`
 * @param askCluster returns the cluster's access control state, and rejects only when the process stops
 * @returns the error with which the process must exit. The promise never resolves if there is none.
 */
export async function reasonToEnd(
  problem: string | undefined,
  askCluster: () => Promise<Openness>,
  logger: Logger,
): Promise<Error> {
  if (problem !== undefined)
    try {
      const openness = await askCluster()
      if (openness === 'open') return new PublicAccessError(problem)
      if (openness === 'older')
        logger.warn(
          `${problem}. This cluster was created by an earlier version, so it keeps accepting requests without an access key`,
        )
    } catch {
      // The process is stopping.
    }
  return new Promise(() => undefined)
}
