import { expect, test } from '@jest/globals'
import {
  type Message,
  Sluice,
  type SluiceError,
  type SluiceOptions,
  UnrecoverableError,
} from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { cluster, sluice, useCluster } from '../fixture.js'

useCluster({ brokers: 1, clientPerTest: true })

const ignore = (): void => undefined
const fail = (): never => {
  throw new Error('down')
}
const codeOf = (error: unknown): string => (error as SluiceError).code

test.each(['any', 'key', 'fair'] as const)(
  'in %s order, each job of a failed batch has its own jitter, also at the limit',
  async (order) => {
    const topic = `jitter-${order}`
    await sluice.publishAll(
      topic,
      Array.from({ length: 300 }, (_, i) => ({ value: i, key: String(i) })),
    )
    const startedAt = Date.now()
    const options = { order, batchSize: 300, backoffMs: 600_000, retryDelayMaxMs: 600_000, onError: ignore }
    void sluice.workBatch(topic, options, fail)
    await eventually(async () => expect((await sluice.countJobs(topic)).retrying.count).toBe(300))
    const times: number[] = []
    for await (const { retryAt } of sluice.jobs(topic, { state: 'retrying' })) times.push(retryAt!)
    expect(new Set(times).size).toBeGreaterThan(290)
    expect(Math.min(...times)).toBeGreaterThanOrEqual(startedAt + 300_000)
    expect(Math.max(...times)).toBeLessThanOrEqual(Date.now() + 600_000)
  },
)

test.each([
  ['raised', 3, new Error('down'), [false, false, true], [false, false, true]],
  ['lowered', 1, new Error('down'), [true], [true]],
  ['permanent', 3, new UnrecoverableError('bad'), [false], [true]],
])(
  'the last attempt follows a limit that changed during a long poll: %s',
  async (group, limit, error, handled, reported) => {
    const seen = { handled: [] as unknown[], reported: [] as unknown[] }
    const onError = (_error: unknown, message?: Message) => void seen.reported.push(message?.isLastAttempt)
    void sluice.workBatch(group, { group, maxDeliveries: 2, retryDelayMs: 0, onError }, ([message]) => {
      seen.handled.push(message!.isLastAttempt)
      throw error
    })
    await delay(3000)
    await sluice.request('PATCH', `/groups/${group}`, { max_deliveries: limit })
    const job = sluice.job(await sluice.publish(group, ''), { group })
    await expect(job.result()).rejects.toMatchObject({ code: 'JOB_FAILED' })
    // The last error is reported after the response to its nack.
    await eventually(() => expect(seen).toEqual({ handled, reported }))
  },
)

test('a last attempt is marked over HTTP, even if it is not isolated', async () => {
  await sluice.publish('http', '')
  const post = (action: string, body: object) =>
    sluice.request('POST', `/consumer/${action}`, { topic: 'http', ...body })
  const { consumer_id } = await post('register', { ack: 'each', max_deliveries: 2 })
  const first = await post('consume', { consumer_id })
  expect(first).not.toHaveProperty('is_last_attempt')
  await post('nack', { consumer_id, ack_ids: [first['ack_id']] })
  expect(await post('consume', { consumer_id, share_last_attempts: true })).toMatchObject({
    is_last_attempt: true,
  })
})

test.each([
  [
    'POST',
    '/producer/produce?delay_ms=5',
    { topic: 't', producer_id: 1, message: '' },
    'delay_ms is in the query',
  ],
  ['POST', '/consumer/nack?delay=5', { topic: 't', consumer_id: 1 }, 'delay is in the query'],
  ['POST', '/topics/t/redrive?group=a', {}, 'group is in the query'],
  ['POST', '/topics/t/redrive?group=b', { group: null }, 'group is in the query'],
  ['POST', '/topics/t/messages', { message: '', runAt: 5 }, 'use delay_ms or deliver_at'],
] as const)('%s %s rejects a misplaced or misnamed field', async (method, path, body, text) => {
  await expect(sluice.request(method, path, body)).rejects.toThrow(text)
})

test('a query may have a cache buster, an empty field, or the topic in another spelling', async () => {
  const path = '/producer/register?_=1&ts=2&group=&topic=spelt'
  expect(await sluice.request('POST', path, { topic_name: 'spelt' })).toHaveProperty('producer_id')
})

test('an application waits for its cluster for as long as it asks, unless it is stopped', async () => {
  await cluster.down()
  const connect = (options: SluiceOptions) =>
    new Sluice(cluster.simulated.url, { ...options, onRetry: ignore })
  const [patient, closed] = [connect({ startupTimeoutMs: Infinity }), connect({ startupTimeoutMs: Infinity })]
  const ends: Record<string, unknown> = {}
  const track = (name: string, promise: Promise<unknown>) =>
    void promise.then(() => 'resolved', codeOf).then((end) => (ends[name] = end))
  const reports: string[] = []
  const stop = new AbortController()
  track('default', sluice.work('late', ignore))
  track('explicit', connect({ timeoutMs: 100_000 }).work('late', ignore))
  track('aborted', patient.work('late', { signal: stop.signal }, ignore))
  track('closedWorker', closed.workBatch('late', ignore))
  track('closedSchedule', closed.schedule('late', 'never', { cron: '@yearly' }))
  track('publish', patient.publish('late', ''))
  await delay(20_000)
  expect(ends).toEqual({ default: 'UNREACHABLE' })

  void patient.work('late', { onError: (error) => void reports.push(codeOf(error)) }, ignore)
  const loop = patient.subscribe('late', { group: 'loop' })
  const started = Promise.all([
    patient.createTopic('other'),
    patient.schedule('late', 'rare', { cron: '@yearly' }),
    loop.next(),
  ])
  stop.abort()
  await closed.close()
  await delay(400_000)
  expect(ends).toEqual({
    default: 'UNREACHABLE',
    explicit: 'UNREACHABLE',
    publish: 'UNREACHABLE',
    aborted: 'resolved',
    closedWorker: 'resolved',
    closedSchedule: 'CLOSED',
  })
  expect(reports.length).toBeGreaterThan(10)
  expect(reports.length).toBeLessThan(16)

  await cluster.up()
  await sluice.job(await sluice.publish('late', 'job')).result()
  expect(await started).toMatchObject([true, { changed: true }, { done: false }])
  await loop.return()
  await patient.close()
})
