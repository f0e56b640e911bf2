import { expect, jest, test } from '@jest/globals'
import { sluiceBackend } from '@sluice/bullmq'
import { delay } from '@sluice/foundation'
import { Queue, QueueEvents, Worker } from 'bullmq'
import { cluster, onCleanup, sluice, useCluster } from '../fixture.js'

const MINUTES = 10

useCluster({ brokers: 1 })

async function requestCount(): Promise<number> {
  const page = await (await fetch(`${cluster.simulated.url}/metrics`)).text()
  const rows = page.matchAll(/^sluice_request_duration_seconds_count\{.*load-balancer.*\} (\d+)$/gm)
  return rows.reduce((sum, [, count]) => sum + Number(count), 0)
}

test('an idle queue with a Worker and a QueueEvents sends at most 11 requests a minute, and then runs a job at once', async () => {
  const [options, backend] = [{ connection: {} }, sluiceBackend(sluice)]
  const processor = jest.fn(() => Promise.resolve('sent'))
  const queue = new Queue('mail', options, backend)
  const events = new QueueEvents('mail', options, backend)
  const worker = new Worker('mail', processor, options, backend)
  onCleanup(() => Promise.all([queue.close(), events.close(), worker.close()]))
  await events.waitUntilReady()
  await (await queue.add('send', 'first')).waitUntilFinished(events)
  await delay(10_000)

  const before = await requestCount()
  await delay(MINUTES * 60_000)
  const perMinute = ((await requestCount()) - before) / MINUTES
  // Six of them are the long polls.
  expect(perMinute).toBeGreaterThanOrEqual(6)
  expect(perMinute).toBeLessThanOrEqual(11)

  expect(await queue.getWorkersCount()).toBe(1)
  const job = await queue.add('send', 'second')
  expect(await job.waitUntilFinished(events, 200)).toBe('sent')
  expect(processor).toHaveBeenCalledTimes(2)
})
