import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { sluice, useClusterPerTest } from '../fixture.js'
import { joinGroup } from './group-member.js'

const start = useClusterPerTest({ brokers: 1 })

test('a cancellation with active: false spares a running job, and cancels a waiting or delayed one', async () => {
  await start()
  const receipts = [
    await sluice.publish('mail', 'running', { key: 'a' }),
    await sluice.publish('mail', 'waiting', { key: 'a' }),
    await sluice.publish('mail', 'delayed', { delayMs: 60_000 }),
  ]
  const member = await joinGroup(sluice, 'mail')
  const taken = await member.take(1)
  const statuses = await Promise.all(receipts.map((one) => sluice.job(one).cancel({ active: false })))
  expect(statuses.map(({ state }) => state)).toEqual(['active', 'cancelled', 'cancelled'])
  await member.settle('nack', taken, { delay_ms: 0 })
  expect(await member.drain()).toEqual([['running']])
})

test('a forced cancellation ends the lease of a running job, frees its dedup key, and rejects its ack', async () => {
  await start()
  const unique = { key: 'a', dedupKey: 'report', dedupUntil: 'finished' } as const
  const job = sluice.job(await sluice.publish('mail', 'running', unique))
  const other = sluice.job(await sluice.publish('mail', 'other', { key: 'a' }))
  const member = await joinGroup(sluice, 'mail')
  const taken = await member.take(2)
  await expect(job.cancel({ force: true, active: false })).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
  expect((await job.cancel()).state).toBe('cancelling')
  for (const _ of [1, 2]) expect((await job.cancel({ force: true })).state).toBe('cancelled')
  expect((await other.status()).state).toBe('active')
  expect((await sluice.publish('mail', 'again', unique)).duplicate).not.toBe(true)
  await expect(member.settle('ack', taken.slice(0, 1))).rejects.toMatchObject({ code: 'LEASE_EXPIRED' })
  expect((await job.status()).state).toBe('cancelled')
  expect((await other.cancel({ force: true })).state).toBe('cancelled')
  expect(await member.drain()).toEqual([['again']])
})

test.each([
  [{ ready: false }, ['cancelled', 'retrying', 'waiting', 'cancelled']],
  [{ delayed: false }, ['retrying', 'cancelled', 'cancelled', 'delayed']],
])('a cancellation with %j spares those jobs, and cancels the others', async (spared, states) => {
  await start()
  await sluice.queue('mail').create({ maxDeliveries: 2, retryDelayMs: 3_600_000 })
  const jobs = [
    sluice.job(await sluice.publish('mail', 'backs off')),
    sluice.job(await sluice.publish('mail', 'due')),
  ]
  const worker = sluice.work('mail', { onError: () => undefined }, () => Promise.reject(new Error('down')))
  await delay(2000)
  await worker.close()
  await jobs[1]!.retry()
  for (const options of [{}, { delayMs: 3_600_000 }])
    jobs.push(sluice.job(await sluice.publish('mail', 'new', options)))
  const statuses = await Promise.all(jobs.map((job) => job.cancel(spared)))
  expect(statuses.map(({ state }) => state)).toEqual(states)
})
