import type { Clock } from '@sluice/foundation'
import type { Logger } from 'pino'
import type { Manager } from './manager.js'

/** Managers notice at slightly different times that a broker has stopped or returned. */
const CONFIRM_MS = 1500

type Ranked = Pick<Manager, 'address' | 'up' | 'reachableCount' | 'bypass' | 'restore'>

/**
 * Bypasses each manager that reaches fewer brokers than another one, because a network link of its machine is broken.
 * A dead broker lowers the count of all managers, and the best manager is never bypassed.
 */
export class ReachRanking {
  readonly #managers: () => readonly Ranked[]
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #logger: Logger
  readonly #behindSince = new WeakMap<Ranked, number>()

  constructor(parts: {
    readonly managers: () => readonly Ranked[]
    readonly clock: Pick<Clock, 'monotonic'>
    readonly logger: Logger
  }) {
    this.#managers = parts.managers
    this.#clock = parts.clock
    this.#logger = parts.logger
  }

  /** Call it when a manager has reported its count, or has gone up or down. */
  update(reporter: Ranked): void {
    const managers = this.#managers()
    const best = Math.max(...managers.map((one) => (one.up ? (one.reachableCount ?? 0) : 0)))
    const now = this.#clock.monotonic()
    for (const manager of managers) {
      const { reachableCount = best, address } = manager
      if (reachableCount >= best) {
        this.#behindSince.delete(manager)
        if (manager.restore())
          this.#logger.info({ manager: address.label }, 'a manager is no longer bypassed')
        continue
      }
      const since = this.#behindSince.get(manager) ?? now
      this.#behindSince.set(manager, since)
      // Only a new report counts, because the last one of a vanished machine still includes its own broker.
      if (now - since < CONFIRM_MS || !reporter.up || reporter.reachableCount !== best) continue
      if (manager.bypass(`reaches only ${reachableCount} of ${best} brokers`))
        this.#logger.warn(
          { manager: address.label, reachableCount, best },
          'a manager is bypassed, because it reaches fewer brokers than another one: check the network',
        )
    }
  }
}
