import { expect, test } from '@jest/globals'
import type { QueueOptions } from '@sluice/client'
import { sluice as runSluice } from '../command.js'
import { cluster, sluice, useCluster } from '../fixture.js'
import { joinGroup } from './group-member.js'

useCluster()

const settingsOf = async (topic: string, group: string) =>
  (await sluice.request('GET', `/topics/${topic}/groups/${group}`))['settings'] as Record<string, unknown>

async function replace(topic: string, from: string, group: string, options: QueueOptions = {}) {
  await sluice.queue(topic, { group }).create({ from: { group: from }, ...options })
  return settingsOf(topic, group)
}

test('a job with one attempt runs once in a replacement', async () => {
  await sluice.queue('once').create({ maxDeliveries: 1 })
  await sluice.publish('once', 'a')
  const next = await joinGroup(sluice, 'once', { group: 'next', start: { group: 'workers' } })
  await next.settle('nack', await next.take(), { delay_ms: 0 })
  expect(await next.take()).toEqual([])
  expect(await sluice.countJobs('once')).toMatchObject({ failed: { count: 1 } })
})

test('a replacement has every setting of the old group that it does not give', async () => {
  await sluice.queue('all').create({
    order: 'fair',
    filter: { key: 'a' },
    leaseMs: 5000,
    maxDeliveries: 2,
    maxStalls: 3,
    backoffMs: 200,
    deadLetterTopic: 'all-failed',
    rateLimit: 7,
    keyConcurrency: 4,
    resultRetentionMs: 60_000,
  })
  await joinGroup(sluice, 'all', { auto_offset_reset: 'none' })
  const old = await settingsOf('all', 'workers')
  expect(await replace('all', 'workers', 'same')).toEqual(old)
  const changes = { keyConcurrency: 5, rateLimit: 0, maxStalls: null, deadLetterRetentionMs: 60_000 }
  expect(await replace('all', 'same', 'changed', changes)).toEqual({
    ...old,
    key_concurrency: 5,
    rate_limit: undefined,
    max_stalls: undefined,
    dead_letter_retention_ms: 60_000,
  })
  expect(await sluice.request('GET', '/topics/all-failed')).toMatchObject({ status: 'success' })
  await expect(sluice.describeTopic('all.dead')).rejects.toMatchObject({ code: 'TOPIC_NOT_FOUND' })
})

test('a new order drops the settings that it does not permit', async () => {
  await sluice.queue('orders').create({ order: 'key', onDeadLetter: 'block', keyRateLimit: 3 })
  await expect(replace('orders', 'workers', 'bad', { keyConcurrency: 2 })).rejects.toThrow('needs "order"')
  expect(await replace('orders', 'workers', 'fair', { order: 'fair' })).toMatchObject({
    on_dead_letter: 'skip',
    key_rate_limit: 3,
  })
  const timed = await replace('orders', 'fair', 'timed', { order: 'time' })
  expect([timed['window_ms'], timed['key_rate_limit']]).toEqual([1000, undefined])
  expect(await replace('orders', 'timed', 'any', { order: 'any' })).not.toHaveProperty('window_ms')
})

test('only a filter of null, or --filter none, drops the inherited one', async () => {
  for (const topic of ['node', 'cli']) {
    await sluice.queue(topic).create({ filter: { key: 'a' } })
    await sluice.publish(topic, 'other', { key: 'b' })
  }
  await replace('node', 'workers', 'same')
  await expect(replace('node', 'workers', 'same', { filter: null })).rejects.toMatchObject({
    code: 'GROUP_MISMATCH',
  })
  expect(await replace('node', 'same', 'all', { filter: null })).not.toHaveProperty('filter')
  const flags = ['--group', 'all', '--from', 'group:workers', '--filter', 'none', '--no-follow']
  expect(await runSluice(['consume', 'cli', ...flags], cluster)).toEqual({ code: 0, output: 'other\n' })
})

test('a replacement fails if a worker has created the new group first', async () => {
  await sluice.queue('overtaken').create()
  await joinGroup(sluice, 'overtaken', { group: 'next' })
  const mismatch = { code: 'GROUP_MISMATCH', message: expect.stringContaining('has not replaced workers') }
  for (const ifMissing of [false, true])
    await expect(replace('overtaken', 'workers', 'next', { ifMissing })).rejects.toMatchObject(mismatch)
  const joining = joinGroup(sluice, 'overtaken', { group: 'next', start: { group: 'workers' } })
  await expect(joining).rejects.toMatchObject(mismatch)
  expect(await sluice.queue('overtaken').isPaused()).toBe(false)
})
