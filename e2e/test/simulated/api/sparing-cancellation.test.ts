import { expect, test } from '@jest/globals'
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

test('below feature level 11, that option fails and changes nothing', async () => {
  await start({ featureLevel: 10 })
  const job = sluice.job(await sluice.publish('mail', 'running'))
  await (await joinGroup(sluice, 'mail')).take()
  await expect(job.cancel({ active: false })).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' })
  expect((await job.status()).state).toBe('active')
})
