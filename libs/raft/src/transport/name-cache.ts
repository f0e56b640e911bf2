import dns from 'node:dns/promises'
import { isIP } from 'node:net'
import { type Clock, messageOf } from '@sluice/foundation'
import { TransportError } from './transport-error.js'

/** The preferred address family. The other family is used only if a name has no address of this one. */
export type AddressFamily = 'ipv4' | 'ipv6' | 'any'

export interface ResolvedAddress {
  readonly address: string
  /** The IP version: 4 or 6. */
  readonly family: number
}

/** Resolves a host name to all its addresses. Rejects if it has none. */
export type LookupFunction = (host: string) => Promise<readonly ResolvedAddress[]>

interface Resolution {
  /** Empty if the name has never been resolved. */
  readonly addresses: readonly ResolvedAddress[]
  readonly error: TransportError | undefined
  readonly expiresAt: number
}

const NAMES_MAX = 1024

export const systemLookup: LookupFunction = (host) => dns.lookup(host, { all: true, order: 'verbatim' })

/**
 * A DNS cache. A name that stops resolving keeps its last addresses, so that a DNS outage does not partition the
 * cluster.
 */
export class NameCache {
  readonly #lookup: LookupFunction
  readonly #family: AddressFamily
  readonly #cacheTimeMs: number
  readonly #failCacheTimeMs: number
  readonly #clock: Clock
  readonly #resolutions = new Map<string, Resolution>()
  readonly #inFlight = new Map<string, Promise<Resolution>>()

  constructor(parts: {
    readonly lookup: LookupFunction
    readonly family: AddressFamily
    readonly cacheTimeMs: number
    readonly failCacheTimeMs: number
    readonly clock: Clock
  }) {
    this.#lookup = parts.lookup
    this.#family = parts.family
    this.#cacheTimeMs = parts.cacheTimeMs
    this.#failCacheTimeMs = parts.failCacheTimeMs
    this.#clock = parts.clock
  }

  /**
   * Returns at least one address for a host. An IP address is returned as it is.
   * @throws TransportError CONNECT_FAILED
   */
  async resolve(host: string): Promise<readonly ResolvedAddress[]> {
    const family = isIP(host)
    if (family !== 0) return [{ address: host, family }]
    let resolution = this.#resolutions.get(host)
    if (resolution === undefined || resolution.expiresAt <= this.#clock.monotonic())
      resolution = await this.#ask(host)
    if (resolution.addresses.length === 0) throw resolution.error!
    return resolution.addresses
  }

  /** Expires a name sooner after a failed connection, because the host may have moved. */
  doubt(host: string): void {
    const resolution = this.#resolutions.get(host)
    if (resolution === undefined) return
    const soon = this.#clock.monotonic() + Math.min(this.#failCacheTimeMs, this.#cacheTimeMs)
    if (resolution.expiresAt > soon) this.#resolutions.set(host, { ...resolution, expiresAt: soon })
  }

  #ask(host: string): Promise<Resolution> {
    const asked = this.#inFlight.get(host)
    if (asked !== undefined) return asked
    const asking = this.#resolutionOf(host).then((resolution) => {
      this.#inFlight.delete(host)
      this.#keep(host, resolution)
      return resolution
    })
    this.#inFlight.set(host, asking)
    return asking
  }

  async #resolutionOf(host: string): Promise<Resolution> {
    try {
      const found = await this.#lookup(host)
      if (found.length === 0) throw new Error('the name has no address')
      const addresses = preferred(found, this.#family)
      return { addresses, error: undefined, expiresAt: this.#clock.monotonic() + this.#cacheTimeMs }
    } catch (cause) {
      const error = new TransportError(
        'CONNECT_FAILED',
        `cannot resolve the host name ${host}: ${messageOf(cause)}`,
        { cause },
      )
      return {
        addresses: this.#resolutions.get(host)?.addresses ?? [],
        error,
        expiresAt: this.#clock.monotonic() + this.#failCacheTimeMs,
      }
    }
  }

  #keep(host: string, resolution: Resolution): void {
    this.#resolutions.delete(host)
    const [oldest] = this.#resolutions.keys()
    if (this.#resolutions.size >= NAMES_MAX && oldest !== undefined) this.#resolutions.delete(oldest)
    this.#resolutions.set(host, resolution)
  }
}

function preferred(found: readonly ResolvedAddress[], family: AddressFamily): readonly ResolvedAddress[] {
  if (family === 'any') return found
  const chosen = found.filter((address) => address.family === (family === 'ipv4' ? 4 : 6))
  return chosen.length > 0 ? chosen : found
}
