import { type Job, SluiceError } from '@sluice/client'
import { Failure, verified } from '../failure.js'
import type { StallCase } from '../stall-case.js'
import { completed, delayed, failed, type Fixture, HOUR_MS, STORED, waiting } from './topic-data.js'

/** A method of a job in the client library, which paces and retries, so every call of a burst must succeed. */
function call(name: string, fixture: Fixture, didWork: (job: Job) => Promise<boolean>): StallCase {
  return {
    name: `library ${name}`,
    covers: [],
    async prepare(site, requestCount) {
      const { topic, ids } = await fixture(site, requestCount)
      const run = (index: number): Promise<number> =>
        didWork(site.cluster.library.job({ topic, id: ids[index]! })).then(
          (isDone) => verified(Number(isDone)),
          (error: unknown) => {
            throw error instanceof SluiceError ? new Failure(`library ${error.code}`, error.message) : error
          },
        )
      return { run, scheduledTopic: topic }
    },
  }
}

const cancels = async (job: Job): Promise<boolean> => (await job.cancel()).state === 'cancelled'

async function endsItsWait(job: Job): Promise<boolean> {
  const ended = job.result().catch((error: unknown) => error)
  await job.cancel()
  const error = await ended
  return error instanceof SluiceError && error.code === 'JOB_CANCELLED'
}

export const LIBRARY_CASES: readonly StallCase[] = [
  call('status(): delayed', STORED.delayed, async (job) => (await job.status()).state === 'delayed'),
  call('status(): failed', failed, async (job) => (await job.status()).state === 'failed'),
  call('result(): completed', completed, async (job) => (await job.result()) !== undefined),
  call('result(): delayed and then cancelled', delayed, endsItsWait),
  call('cancel(): waiting', waiting, cancels),
  call('cancel(): delayed', delayed, cancels),
  call('retry(): failed', failed, async (job) => (await job.retry()).retried),
  call('promote(): delayed', delayed, async (job) => {
    const { state, deliverAt = 0 } = await job.promote()
    return state === 'waiting' || deliverAt <= Date.now()
  }),
  call('reschedule(): delayed', delayed, async (job) => {
    const deliverAt = Date.now() + 2 * HOUR_MS
    return (await job.reschedule({ deliverAt })).deliverAt === deliverAt
  }),
]
