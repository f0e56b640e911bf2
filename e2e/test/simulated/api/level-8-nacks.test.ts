import { expect, test } from '@jest/globals'
import { sluice, useCluster } from '../fixture.js'
import { joinGroup } from './group-member.js'

useCluster({ featureLevel: 8 })

test('at feature level 8, a final nack waits for its dead letter', async () => {
  const job = sluice.job(await sluice.publish('exports', 'a'))
  const group = await joinGroup(sluice, 'exports', { deliveries_max: 1 })
  await group.settle('nack', await group.take())
  expect(await job.status()).toMatchObject({ state: 'failed' })
})

test('at feature level 8, a job with a deadline has the ack id and the outcome that version 0.7.0 reads', async () => {
  const job = sluice.job(await sluice.publish('codes', 'a', { expiresInMs: 3000 }))
  const group = await joinGroup(sluice, 'codes')
  const leased = await group.take()
  expect(leased[0]!.ack_id.split('.')).toHaveLength(4)
  await group.settle('nack', leased, { error: 'relay denied', stack: 'at relay', delay_ms: 4000 })
  await group.send('consume', { max_messages: 1, wait_ms: 10_000 })
  const { state, error, lastError, stack } = await job.status()
  expect([state, error, lastError, stack]).toEqual(['failed', 'expired', undefined, undefined])
})

test('at feature level 8, a search by error is rejected, because version 0.7.0 would list every job', async () => {
  await sluice.publish('searched', 'a')
  await joinGroup(sluice, 'searched')
  await expect(sluice.request('GET', '/topics/searched/jobs?search=denied')).rejects.toMatchObject({
    code: 'UNSUPPORTED_VERSION',
  })
})

test.each([{ text: 'b' }, { dedup_key: 'b' }, { search: 'b' }, { all: true, limit: 1 }])(
  'at feature level 8, a cancellation with %j is rejected, because version 0.7.0 would cancel every job',
  async (fields) => {
    await joinGroup(sluice, 'searched')
    await expect(sluice.request('POST', '/topics/searched/cancel-jobs', fields)).rejects.toMatchObject({
      code: 'UNSUPPORTED_VERSION',
    })
  },
)

test('at feature level 8, a retry waits for the dead letter of an expired job, and then runs it', async () => {
  const job = sluice.job(await sluice.publish('links', 'a', { expiresAt: new Date('2001-01-01') }))
  const group = await joinGroup(sluice, 'links')
  expect(await group.take()).toEqual([])
  expect(await job.retry()).toMatchObject({ retried: true })
  expect(await group.drain()).toEqual([['a']])
})
