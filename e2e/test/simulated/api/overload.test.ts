import { beforeAll, expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { ADMISSION_LIMITS } from '@sluice/service'
import { cluster, sluice, useCluster } from '../fixture.js'

const COUNT = 400

let retryCount = 0

useCluster({ client: { onRetry: () => retryCount++ } })
beforeAll(async () => {
  await sluice.createTopic('jobs', { partitions: 1 })
  await sluice.request('POST', '/consumer/register', { topic: 'jobs', group: 'workers', ack: 'each' })
})

async function publish(): Promise<readonly string[]> {
  const receipts = await Promise.all(Array.from({ length: COUNT }, () => sluice.publish('jobs', 'x')))
  return receipts.map((receipt) => sluice.job(receipt).id)
}

test("the library's concurrent calls all succeed without a retry", async () => {
  const ids = await publish()
  retryCount = 0
  const jobs = await Promise.all(ids.map((id) => sluice.job({ topic: 'jobs', id }).cancel()))
  expect(new Set(jobs.map(({ state }) => state))).toEqual(new Set(['cancelled']))
  expect(retryCount).toBe(0)
})

test('a client that does not pace its requests is served too, beyond the limits of every lane', async () => {
  expect(COUNT).toBeGreaterThan(ADMISSION_LIMITS.loadBalancer.lane.max)
  const statuses = await Promise.all(
    (await publish()).map(async (id) => {
      const response = await fetch(`${cluster.simulated.url}/topics/jobs/jobs/${id}?group=workers`)
      return ((await response.json()) as { job: { state: string } }).job.state
    }),
  )
  expect(new Set(statuses)).toEqual(new Set(['waiting']))
})

test('many awaited delayed jobs do not delay the change of a stored job in the same poll', async () => {
  const watch = async (jobs: readonly object[], wait_ms = 0) => {
    const response = await fetch(`${cluster.simulated.url}/topics/jobs/job-changes`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ group: 'workers', jobs, wait_ms }),
    })
    return ((await response.json()) as { changes: { job: { state: string; version: string } }[] }).changes
  }
  const watched = async (job_id: string) => ({ job_id, version: (await watch([{ job_id }]))[0]!.job.version })
  const stored = sluice.job(await sluice.publish('jobs', 'now'))
  const delayed = await watched(sluice.job(await sluice.publish('jobs', 'later', { delayMs: 3_600_000 })).id)
  const full = Array.from({ length: 100 }, () => delayed)
  const others = Promise.all(Array.from({ length: 50 }, () => watch(full, 6000)))
  await delay(1000)
  const mixed = watch([await watched(stored.id), delayed], 10_000)
  await delay(500)
  await stored.cancel()
  const cancelledAt = Date.now()
  expect(await mixed).toMatchObject([{ job: { state: 'cancelled' } }])
  expect(Date.now() - cancelledAt).toBeLessThan(1500)
  expect((await others).flat()).toEqual([])
})
