import { BrokerError } from '@sluice/domain'
import { Admission } from '@sluice/foundation'
import { isDamage } from '@sluice/persistence'
import { abandonmentOf, DroppedRequest } from '@sluice/service'
import type { ServerResponse } from 'node:http'

const CONCURRENCY_MAX = 4
const QUEUED_MAX = 256
/** Leaves most of the command's timeout for the check. */
const WAIT_MS_MAX = 15_000

/** Limits the checks that a leader runs for `sluice verify`, however many commands send them. */
export class VerifyBudget {
  /** Half of the database connections stay free for flushes and reads. */
  readonly concurrency: number
  readonly #admission: Admission

  constructor(databasePoolMax: number) {
    const count = Math.min(Math.floor(databasePoolMax / 2), CONCURRENCY_MAX)
    this.concurrency = count
    this.#admission = new Admission(
      {
        runningMax: count,
        lane: { min: count, initial: count, max: count },
        slowMs: Infinity,
        queuedMax: QUEUED_MAX,
        waitMsMax: WAIT_MS_MAX,
      },
      () =>
        new DroppedRequest('OVERLOADED', 'too many verify requests are queued; retry later', {
          outcome: 'no',
        }),
    )
  }

  /** @throws BrokerError OVERLOADED, or CORRUPT_BATCH if damage has ended the check */
  async run<Result>(response: ServerResponse, check: () => Promise<Result>): Promise<Result> {
    try {
      return await this.#admission.run(
        { owner: 'operator', operation: 'verify', caller: { signal: abandonmentOf(response) } },
        check,
      )
    } catch (cause) {
      if (!isDamage(cause)) throw cause
      throw new BrokerError('CORRUPT_BATCH', `the leader's database is damaged: ${cause.message}`, { cause })
    }
  }
}
