import type { Component } from '@sluice/domain'
import { delay } from '@sluice/foundation'
import type { Openness } from '@sluice/service'
import type { ManagerDiscovery } from './manager-discovery.js'
import type { Manager } from './manager.js'

const AGE_RETRY_MS = 500

/**
 * A set of interchangeable read managers or write managers, used in round-robin order. Discovered managers are standbys
 * for the listed ones, so that the loss of another machine normally affects no request.
 */
export class ManagerGroup {
  readonly component: Component
  readonly #listed: readonly Manager[]
  readonly #discovery: Pick<ManagerDiscovery, 'managers'>
  #turn = 0
  #standbyTurn = 0

  constructor(
    component: Component,
    listed: readonly Manager[],
    discovery: Pick<ManagerDiscovery, 'managers'> = { managers: [] },
  ) {
    this.component = component
    this.#listed = listed
    this.#discovery = discovery
  }

  /** All managers, for monitoring. */
  get known(): readonly Manager[] {
    return [...this.#listed, ...this.#discovery.managers]
  }

  /** The managers that may receive a client's request or access key. A discovered one must be up. */
  get managers(): readonly Manager[] {
    return this.#discovery.managers.length === 0 ? this.#listed : [...this.#listed, ...this.#standbys()]
  }

  /** The healthy managers that share the requests. */
  get serving(): readonly Manager[] {
    const listed = this.#listed.filter(isServing)
    return listed.length > 0 ? listed : this.#discovery.managers.filter(isServing)
  }

  get ready(): boolean {
    return this.managers.some((manager) => manager.up)
  }

  /**
   * Returns true as soon as one healthy manager can publish messages, so that a hung manager does not delay the result.
   * Otherwise it returns the reason why none can.
   */
  publishes(): Promise<true | string> {
    const checks = this.serving.map((manager) => manager.publishes())
    return new Promise((resolve) => {
      for (const check of checks) void check.then((result) => result === true && resolve(true))
      void Promise.all(checks).then(([first]) => resolve(first ?? `no ${this.component} is ready`))
    })
  }

  /** Retries until a manager responds, or `signal` is aborted. */
  async openness(signal: AbortSignal): Promise<Openness> {
    for (;;) {
      for (const manager of this.managers) {
        signal.throwIfAborted()
        const response = await manager.openness().catch(() => undefined)
        if (response !== undefined) return response
      }
      await delay(AGE_RETRY_MS, signal)
    }
  }

  hasOther(tried: readonly Manager[]): boolean {
    return this.managers.some((manager) => manager.up && !tried.includes(manager))
  }

  /**
   * Returns the next healthy manager that is not in `tried`. If there is none, falls back to a bypassed one, and then
   * to one that is marked down: it may have recovered since its last health check, and trying it costs no more than rejecting the request.
   */
  next(tried: readonly Manager[]): Manager | undefined {
    const count = this.#listed.length
    let fallback: Manager | undefined
    for (let step = 0; step < count; step += 1) {
      const index = (this.#turn + step) % count
      const manager = this.#listed[index]!
      if (tried.includes(manager)) continue
      if (isServing(manager)) {
        this.#turn = (index + 1) % count
        return manager
      }
      fallback ??= manager
    }
    const standbys = this.#discovery.managers.filter((one) => isServing(one) && !tried.includes(one))
    if (standbys.length > 0) return standbys[this.#standbyTurn++ % standbys.length]
    const bypassed = this.managers.find((one) => one.up && !tried.includes(one))
    if (bypassed !== undefined) return bypassed
    if (fallback !== undefined) this.#turn = (this.#turn + 1) % count
    return fallback
  }

  #standbys(): readonly Manager[] {
    return this.#discovery.managers.filter(({ up }) => up)
  }
}

function isServing({ up, isBypassed }: Manager): boolean {
  return up && !isBypassed
}
