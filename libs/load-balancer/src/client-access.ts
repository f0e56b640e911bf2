import { BrokerError } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import type { Manager } from './manager.js'

type KeyChecker = Pick<Manager, 'up' | 'hasAccessControl' | 'ask'>

/** Bound of each cache of `Authorization` headers. */
const CACHED_MAX = 10_000
/** A header that is still in use is checked again after this time, in the background. Milliseconds. */
const RECHECK_MS = 5000
/** A manager may have to fetch a new key from the brokers first. Milliseconds. */
const AUTHENTICATE_TIMEOUT_MS = 5000

/**
 * Access checks for the work that the load balancer does itself. Only managers know the keys, so it requests a manager's `/clock`
 * with the client's header: 401 means that the key is not valid, and 403 that it is valid but lacks `view`.
 */
export class ClientAccess {
  readonly #managers: readonly KeyChecker[]
  readonly #clock: Pick<Clock, 'monotonic'>
  /** Headers that had `view` when they were last checked. */
  readonly #viewers = new Set<string | undefined>()
  /** Headers with a valid key, and the monotonic time of their last check. */
  readonly #authenticated = new Map<string | undefined, number>()
  /** Checks in flight, which concurrent requests with the same header share. */
  readonly #authenticating = new Map<string | undefined, Promise<void>>()

  constructor(managers: readonly KeyChecker[], clock: Pick<Clock, 'monotonic'>) {
    this.#managers = managers
    this.#clock = clock
  }

  /** Whether clients need a key; `undefined` until a manager has been reached. */
  get requiresKey(): boolean | undefined {
    let requiresKey: boolean | undefined
    for (const { hasAccessControl } of this.#managers) {
      if (hasAccessControl === true) return true
      requiresKey ??= hasAccessControl
    }
    return requiresKey
  }

  /**
   * Decides whether the body of a request is worth reading. The manager that serves the request checks the key again, so a cached
   * result grants nothing else.
   * @returns `undefined` if the request may continue at once, else a promise that rejects with UNAUTHENTICATED or MANAGER_UNAVAILABLE
   */
  authenticate(authorization: string | undefined): Promise<void> | undefined {
    if (this.requiresKey === false) return undefined
    const checkedMs = this.#authenticated.get(authorization)
    if (checkedMs === undefined) return this.#sharedCheck(authorization)
    // A key that fails leaves the cache, and its next request is rejected.
    if (this.#clock.monotonic() - checkedMs > RECHECK_MS)
      this.#sharedCheck(authorization).catch(() => undefined)
    return undefined
  }

  /** @throws BrokerError UNAUTHENTICATED, FORBIDDEN; MANAGER_UNAVAILABLE when no manager can check the key */
  async checkView(authorization: string | undefined): Promise<void> {
    if (this.requiresKey === false) return
    const rejection = await rejectionBy(this.#guarded({ up: true }), authorization)
    if (rejection !== undefined) {
      this.#viewers.delete(authorization)
      throw rejection
    }
    if (this.#viewers.size >= CACHED_MAX) this.#viewers.clear()
    this.#viewers.add(authorization)
  }

  /**
   * Metrics matter most during an outage, so a key that had `view` keeps it while no manager can check it.
   * @throws BrokerError as `checkView`
   */
  async checkMetrics(authorization: string | undefined): Promise<void> {
    try {
      await this.checkView(authorization)
    } catch (error) {
      const isUnknown = error instanceof BrokerError && error.code === 'MANAGER_UNAVAILABLE'
      if (!isUnknown || !this.#viewers.has(authorization)) throw error
    }
  }

  async mayView(authorization: string | undefined): Promise<boolean> {
    try {
      await this.checkView(authorization)
      return true
    } catch {
      return false
    }
  }

  #sharedCheck(authorization: string | undefined): Promise<void> {
    const inFlight = this.#authenticating.get(authorization)
    if (inFlight !== undefined) return inFlight
    const check = this.#check(authorization).finally(() => this.#authenticating.delete(authorization))
    this.#authenticating.set(authorization, check)
    return check
  }

  async #check(authorization: string | undefined): Promise<void> {
    // A manager that counts as down may be back, and the request itself would be sent to it.
    const managers = [...this.#guarded({ up: true }), ...this.#guarded({ up: false })]
    const rejection = await rejectionBy(managers, authorization, AUTHENTICATE_TIMEOUT_MS)
    if (rejection !== undefined && rejection.code !== 'FORBIDDEN') {
      this.#authenticated.delete(authorization)
      throw rejection
    }
    if (this.#authenticated.size >= CACHED_MAX) this.#authenticated.clear()
    this.#authenticated.set(authorization, this.#clock.monotonic())
  }

  #guarded({ up }: { readonly up: boolean }): readonly KeyChecker[] {
    return this.#managers.filter((manager) => manager.hasAccessControl === true && manager.up === up)
  }
}

/**
 * Why the first manager that responds denies `view` to the header; `undefined` if it grants it.
 * @throws BrokerError MANAGER_UNAVAILABLE
 */
async function rejectionBy(
  managers: readonly KeyChecker[],
  authorization: string | undefined,
  timeoutMs?: number,
): Promise<BrokerError | undefined> {
  for (const manager of managers)
    try {
      await manager.ask('/clock', authorization, timeoutMs)
      return undefined
    } catch (error) {
      if (error instanceof BrokerError) return error
      // The next manager may respond.
    }
  throw new BrokerError('MANAGER_UNAVAILABLE', 'no manager is available to check access; retry the request', {
    outcome: 'no',
  })
}
