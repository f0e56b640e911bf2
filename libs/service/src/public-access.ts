import { lookup } from 'node:dns/promises'
import { BlockList, isIPv6 } from 'node:net'
import type { Logger } from 'pino'
import { type BrowserSettings, readBrowserSettings } from './browser-settings.js'
import type { EnvReader } from './env-reader.js'

/** What the settings say about requests from other machines and from web pages. */
export interface PublicAccess {
  /** `SLUICE_ACCESS=open`: whoever reaches the process may use it. */
  readonly isOpen: boolean
  /** Clients need a key. */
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

/** Of a cluster: its clients need keys; a version without keys made it; everybody who reaches it may use it. */
export const OPENNESS = ['guarded', 'older', 'open'] as const
export type Openness = (typeof OPENNESS)[number]

/** A process may not listen where it was told to: whoever is there could use it. */
export class PublicAccessError extends Error {
  override readonly name = 'PublicAccessError'
}

const LOOPBACK = new BlockList()
LOOPBACK.addSubnet('127.0.0.0', 8, 'ipv4')
LOOPBACK.addAddress('::1', 'ipv6')

/** True when other machines may reach what listens there. */
export async function isPublicHost(host: string): Promise<boolean> {
  try {
    const found = await lookup(host.replace(/^\[(.+)\]$/, '$1'), { all: true })
    return found.some(({ address }) => !LOOPBACK.check(address, isIPv6(address) ? 'ipv6' : 'ipv4'))
  } catch {
    // Nothing can listen there either, and that failure says more.
    return false
  }
}

const CLIENT_REMEDY =
  'set a first key for clients (SLUICE_ADMIN_KEY or SLUICE_ADMIN_KEY_FILE), or SLUICE_ACCESS=open where the network is trusted'

/** Why a process for clients may not listen there; `undefined` when it may. */
export async function openAddressProblem(
  setting: string,
  host: string,
  { isOpen, hasClientKey }: PublicAccess,
): Promise<string | undefined> {
  if (isOpen || hasClientKey || !(await isPublicHost(host))) return undefined
  return `other machines reach ${setting}=${host}, and clients need no key: ${CLIENT_REMEDY}`
}

/**
 * Finds out whether a process without a disk may be open to other machines. A cluster that ran with a version without keys goes
 * on as it was, with a warning. Until a cluster is reached, there is nothing that the process could give away.
 *
 * @param problem of `openAddressProblem`
 * @param askCluster rejects only when the process stops
 * @returns the reason to end, once it is known; never resolves when there is none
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
        logger.warn(`${problem}. This cluster was made by an earlier version and goes on as it was`)
    } catch {
      // The process stops.
    }
  return new Promise(() => undefined)
}
