import { systemClock } from '@sluice/foundation'
import { ElementBudget } from '@sluice/kafka-protocol'

export const LARGE_REQUEST_LIMITS = {
  /** A request with more array elements than this is large. */
  smallElementsMax: 500,
  /** No large request starts while those in flight have this many elements. */
  elementsMax: 300_000,
  tenantElementsMax: 150_000,
} as const

const ELEMENTS_PER_TURN = 10_000

interface Tenant {
  /** Each function starts a request, and returns its number of elements. */
  readonly waiting: (() => number)[]
  elementCount: number
}

/**
 * Bounds the memory and the CPU time of decoded requests over all connections. Tenants are served round-robin. Unlike in
 * a `Rotation`, a tenant at its limit is skipped, and one whose request ends also moves to the end of the round.
 */
export class LargeRequests {
  readonly #tenants = new Map<string, Tenant>()
  #elementCount = 0
  #isScheduled = false

  /** Runs a request when there is room. @param serve an async function that decodes the request before it first awaits */
  run<Result>(name: string, serve: (elements: ElementBudget) => Promise<Result>): Promise<Result> {
    const tenant = this.#tenants.get(name) ?? { waiting: [], elementCount: 0 }
    this.#tenants.set(name, tenant)
    this.#schedule()
    return new Promise((resolve) => {
      tenant.waiting.push(() => {
        const elements = new ElementBudget()
        const serving = serve(elements)
        const count = Math.max(elements.count, LARGE_REQUEST_LIMITS.smallElementsMax)
        this.#add(name, tenant, count)
        resolve(serving.finally(() => this.#add(name, tenant, -count)))
        return count
      })
    })
  }

  /** Changes a tenant's elements in flight, and moves the tenant to the end of the round. */
  #add(name: string, tenant: Tenant, count: number): void {
    tenant.elementCount += count
    this.#elementCount += count
    this.#tenants.delete(name)
    if (tenant.elementCount > 0 || tenant.waiting.length > 0) this.#tenants.set(name, tenant)
    this.#schedule()
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    systemClock.setImmediate(() => {
      this.#isScheduled = false
      this.#startSome()
    })
  }

  #startSome(): void {
    const { elementsMax, tenantElementsMax } = LARGE_REQUEST_LIMITS
    let startedCount = 0
    for (const { waiting, elementCount } of this.#tenants.values()) {
      if (startedCount >= ELEMENTS_PER_TURN || this.#elementCount >= elementsMax) return
      if (elementCount < tenantElementsMax) startedCount += waiting.shift()?.() ?? 0
    }
  }
}
