import type { Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'

const MONTH_MS = 30 * 86_400_000
const HOUR_MS = 3_600_000
const HANDLED_MS = 3000

/** Fills a topic with jobs in states that last. Returns a function that describes what clients see of them. */
export async function fillTopic(sluice: Sluice, topic: string): Promise<() => Promise<string>> {
  await sluice.createTopic(topic, { partitions: 1, dedupWindowMs: HOUR_MS })
  const done = new AbortController()
  const working = sluice.work(topic, { signal: done.signal, retryDelayMs: HOUR_MS }, (message) => {
    if (message.text === 'fails') message.nack()
    else if (message.text === 'has a result') message.ack({ result: message.offset })
  })
  const jobs: ReturnType<Sluice['job']>[] = []
  for (const [i, value] of ['plain', 'plain', 'has a result', 'has a result', 'fails', 'waits'].entries()) {
    const delayMs = value === 'waits' ? MONTH_MS : 100
    jobs.push(sluice.job(await sluice.publish(topic, value, { delayMs, dedupKey: `job ${i}` })))
  }
  const publishOnce = (): Promise<unknown> => sluice.publish(topic, 'plain', { dedupKey: 'once' })
  await publishOnce()
  await delay(HANDLED_MS)
  done.abort()
  await working
  return async () => {
    const statuses = await Promise.all(jobs.map((job) => job.status()))
    return JSON.stringify([await publishOnce(), statuses.map(({ state, result }) => [state, result])])
  }
}
