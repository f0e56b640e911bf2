import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { ADMISSION_LIMITS } from '@sluice/service'
import { SupervisedCluster } from '../../../src/simulation/supervised-cluster.js'

const COUNT = 400

let cluster: SupervisedCluster
let sluice: Sluice
let retryCount = 0

const url = (): string => `http://127.0.0.1:${cluster.port}`

beforeAll(async () => {
  cluster = await SupervisedCluster.start()
  sluice = new Sluice(url(), { onRetry: () => retryCount++ })
  await sluice.createTopic('jobs', { partitions: 1 })
  await sluice.request('POST', '/consumer/register', { topic: 'jobs', group: 'workers', ack: 'each' })
})
afterAll(async () => {
  await sluice.close()
  await cluster.destroy()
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
      const response = await fetch(`${url()}/topics/jobs/jobs/${id}?group=workers`)
      return ((await response.json()) as { job: { state: string } }).job.state
    }),
  )
  expect(new Set(statuses)).toEqual(new Set(['waiting']))
})
