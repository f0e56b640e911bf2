import type { IncomingHttpHeaders } from 'node:http'
import { AccessControl, type AccessSettings } from '@sluice/access'
import { authorizationOf } from '@sluice/contracts'
import type { Clock } from '@sluice/foundation'
import type { MetadataSource } from '../metadata/metadata-source.js'

interface HttpRequest {
  readonly routeOptions: { readonly url?: string | undefined }
  readonly headers: IncomingHttpHeaders
}

/**
 * Authorises `/metrics` requests by access key. A metrics collector does not have the cluster secret, so brokers, like
 * managers, also accept a key with the `view` scope, and need none if the cluster has no access control.
 */
export class MetricsReaders {
  readonly #access: AccessControl
  readonly #source: () => MetadataSource | undefined
  readonly #mayBeOpen: boolean

  /**
   * @param source returns the cluster metadata that holds the access keys, or `undefined` while the broker belongs to
   * no cluster
   * @param options.mayBeOpen whether this broker may serve metrics without a key. It cannot see the settings of the managers, so
   * having no key itself does not prove that the cluster has no access control.
   */
  constructor(
    settings: AccessSettings,
    source: () => MetadataSource | undefined,
    { clock, mayBeOpen }: { readonly clock: Clock; readonly mayBeOpen: boolean },
  ) {
    this.#source = source
    this.#mayBeOpen = mayBeOpen
    const known = (): MetadataSource => source()!
    const metadata = {
      get state() {
        return known().state
      },
      refresh: () => known().refresh(),
    }
    this.#access = new AccessControl({ settings, metadata, clock })
  }

  get admitsEveryone(): boolean {
    return this.#mayBeOpen && this.#source() !== undefined && !this.#access.isOn
  }

  async admits({ routeOptions, headers }: HttpRequest): Promise<boolean> {
    if (routeOptions.url !== '/metrics' || this.#source() === undefined) return false
    try {
      const caller = await this.#access.identify(authorizationOf(headers))
      if (caller === undefined) return this.#mayBeOpen
      this.#access.check(caller, ['view'], [])
      return true
    } catch {
      return false
    }
  }
}
