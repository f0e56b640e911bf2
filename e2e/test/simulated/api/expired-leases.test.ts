import { expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { cluster, sluice, useCluster } from '../fixture.js'
import { joinGroup, type Leased } from './group-member.js'

const WAIT_MS = 120_000
const LEASE_MS = 5000
const ORDERS = ['any', 'key', 'partition', 'time', 'fair']

useCluster({ client: { timeoutMs: WAIT_MS } })

/** Publishes one job, and joins its group as a worker that extends no lease. */
async function groupWithJob(topic: string, settings: object = {}, options: object = {}) {
  await sluice.createTopic(topic, { partitions: 1 })
  const job = sluice.job(await sluice.publish(topic, 'a', { key: 'k', ...options }))
  const terms = { lease_ms: LEASE_MS, max_deliveries: 20, retry_delay_ms: 0, ...settings }
  const group = await joinGroup(sluice, topic, terms)
  const next = (more: object = {}) =>
    eventually(async () => {
      const { messages } = await group.send('consume', { max_messages: 1, wait_ms: LEASE_MS, ...more })
      expect(messages).toHaveLength(1)
      return (messages as readonly Leased[])[0]!
    }, WAIT_MS)
  return { ...group, job, next }
}

test.each(ORDERS)('in order %s, a delivery tells how the attempt before it ended', async (order) => {
  const { next, settle } = await groupWithJob(`ends-${order}`, { order })
  const steps = [
    ['release', undefined],
    ['expire', true],
    ['expire', true],
    ['nack', undefined],
    ['expire', true],
    // A released delivery is not an attempt.
    ['release', true],
    ['postpone', undefined],
  ] as const
  let message = await next()
  expect(message).not.toHaveProperty('previous_lease_expired')
  const seen = []
  for (const [end] of steps) {
    if (end === 'postpone') await settle('release', [message], { delay_ms: 100 })
    else if (end !== 'expire') await settle(end, [message])
    message = await next()
    seen.push([end, message.previous_lease_expired])
  }
  expect(seen).toEqual(steps)
})

test('new leaders tell an expired lease from a nack, in every order', async () => {
  const start = (end: string) =>
    ORDERS.map(async (order) => {
      const group = await groupWithJob(`restart-${end}-${order}`, { order })
      await group.settle('nack', [await group.next()], { error: 'failed' })
      if (end === 'expire') await group.next()
      return group
    })
  const groups = await Promise.all([...start('expire'), ...start('nack')])
  await cluster.down()
  await cluster.up()
  const messages = await Promise.all(groups.map(({ next }) => next()))
  expect(messages.map((message) => message.previous_lease_expired)).toEqual([
    ...ORDERS.map(() => true),
    ...ORDERS.map(() => undefined),
  ])
})

test('a retried consume request repeats it, beside a deadline', async () => {
  const { next, consumer_id } = await groupWithJob('repeated', {}, { expiresInMs: 3_600_000 })
  await next()
  await delay(2 * LEASE_MS)
  const consume = async () => {
    const url = `http://127.0.0.1:${cluster.port}/consumer/consume?topic_name=repeated&max_messages=1&consumer_id=${String(consumer_id)}`
    return (await fetch(url, { headers: { 'idempotency-key': 'same' } })).json()
  }
  const messages = [{ previous_lease_expired: true, delivery_count: 2, expires_in_ms: expect.any(Number) }]
  expect([await consume(), await consume()]).toMatchObject([{ messages }, { messages }])
})

test('a shared last attempt that expires runs again with it, and a manual retry of the failed job does not', async () => {
  const { next, settle, job } = await groupWithJob('last', { max_deliveries: 2 })
  const shared = { share_last_attempts: true }
  await settle('nack', [await next(shared)])
  expect(await next(shared)).not.toHaveProperty('previous_lease_expired')
  expect(await next(shared)).toMatchObject({ previous_lease_expired: true, last_attempt: true })
  await eventually(async () => expect((await job.status()).state).toBe('failed'), WAIT_MS)
  await job.retry()
  expect(await next(shared)).not.toHaveProperty('previous_lease_expired')
})

test.each(['auto', 'http'] as const)('a handler learns of it with the transport %s', async (transport) => {
  const topic = `handler-${transport}`
  const { next, job } = await groupWithJob(topic, {}, { delayMs: 100 })
  await next()
  const seen: unknown[] = []
  const worker = new Sluice(`http://127.0.0.1:${cluster.port}`, { timeoutMs: WAIT_MS, transport })
  void worker.work(
    topic,
    { results: true, onError: () => undefined },
    ({ previousLeaseExpired, receiptId }) => {
      if (seen.push([previousLeaseExpired, receiptId]) === 1) throw new Error('failed')
    },
  )
  await job.result({ timeoutMs: WAIT_MS }).finally(() => worker.close())
  expect(seen).toEqual([
    [true, job.id],
    [false, job.id],
  ])
})
