import type { JobRange } from '@sluice/contracts'
import { systemRandom } from '@sluice/foundation'
import { BulkWalk } from './bulk-walk.js'

/**
 * The walk of a bulk promotion. It visits the ranges before the delayed jobs, because a job in a backoff is older than
 * a delayed one. It ignores the jobs that become due meanwhile.
 */
export class PromotionWalk extends BulkWalk {
  override async start(): Promise<void> {
    await super.start()
    if (!this.request.states.includes('retrying')) this.ranges = []
    if (this.delayed !== undefined && this.delayed.tally === undefined)
      this.delayed = { ...this.delayed, tally: { id: systemRandom().below(2 ** 31), count: 0 } }
  }

  override get range(): JobRange | undefined {
    return this.ranges[0]
  }

  override endDelayed(): Promise<void> {
    this.delayed = undefined
    return Promise.resolve()
  }
}
