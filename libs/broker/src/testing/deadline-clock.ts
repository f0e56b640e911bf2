import type { Clock } from '@sluice/foundation'
import type { TestCluster } from './test-cluster.js'

/**
 * A clock for the clients of a test cluster. The wall-clock time is real, but the monotonic time moves only when a test
 * advances it, so a slow machine never makes a request to a healthy broker miss its deadline.
 */
export class DeadlineClock implements Clock {
  #monotonicMs = 0

  now(): number {
    return Date.now()
  }

  monotonic(): number {
    return this.#monotonicMs
  }

  advance(ms: number): void {
    this.#monotonicMs += ms
  }

  /** Extends the cluster's current script, so that each failed broker request with one of `methods` takes `ms`. */
  advanceOnFailure(cluster: TestCluster, methods: readonly number[], ms: number): void {
    const { script } = cluster
    cluster.script = async (call, next) => {
      try {
        return await script(call, next)
      } catch (error) {
        if (methods.includes(call.method)) this.advance(ms)
        throw error
      }
    }
  }
}
