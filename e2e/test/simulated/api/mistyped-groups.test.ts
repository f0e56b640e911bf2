import { expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { RUNNING_LEVELS } from '@sluice/metadata'
import { sluice as runSluice } from '../command.js'
import { cluster, sluice, useClusterPerTest } from '../fixture.js'
import { messagesOf } from './queries.js'

const WAIT_MS = 30_000
const REJECTED = {
  code: 'INVALID_REQUEST',
  outcome: 'no',
  message: expect.stringMatching(/mial is not a group of topic jobs.*worker groups \(mail\)/),
}

const start = useClusterPerTest({ brokers: 1 })

const create = (group: string) => sluice.queue('jobs', { group }).create()
const publish = (dedupGroup: string, more: object = {}) =>
  sluice.publish('jobs', dedupGroup, { dedupKey: dedupGroup, dedupUntil: 'finished', dedupGroup, ...more })
const schedule = (group: string) => sluice.schedule('jobs', 's', { cron: '@yearly', overlap: 'skip', group })
const relay = (position: number) =>
  sluice.request('POST', '/topics/jobs/messages', {
    source: { id: 'outbox-1', position },
    messages: [{ message: 'row', dedup_key: 'row', dedup_until: 'finished', dedup_group: 'mial' }],
  })

async function reported(): Promise<string[]> {
  const { problems } = await sluice.request('GET', '/overview')
  return (problems as { kind: string; summary: string }[])
    .filter(({ kind }) => kind === 'dedup_group_missing')
    .map(({ summary }) => summary)
}

test('a mistyped group is rejected, and the other messages of its batch are stored', async () => {
  await start()
  await create('mail')
  const results = await Promise.allSettled([publish('mail'), publish('mial'), publish('workers')])
  expect(results).toMatchObject([{ status: 'fulfilled' }, { reason: REJECTED }, { status: 'fulfilled' }])
  for (const more of [{ delayMs: 1 }, { dedupUntil: 'removed' }])
    await expect(publish('mial', more)).rejects.toMatchObject(REJECTED)
  await expect(schedule('mial')).rejects.toMatchObject(REJECTED)
  const flags = ['--dedup-key', 'k', '--dedup-until', 'finished', '--dedup-group', 'mial']
  expect(await runSluice(['produce', 'jobs', 'a', ...flags], cluster)).toEqual({
    code: 1,
    output: REJECTED.message,
  })
  expect(await sluice.schedules('jobs')).toEqual([])
  expect((await messagesOf('jobs')).map(({ text }) => text).sort()).toEqual(['mail', 'workers'])
  expect(await reported()).toEqual([])
})

test('a group is accepted as soon as it has been created', async () => {
  await start({ brokers: 3 })
  await create('mail')
  for (const group of ['a', 'b', 'c', 'd']) {
    await create(group)
    expect(await publish(group)).not.toHaveProperty('duplicate')
    expect(await schedule(group)).toMatchObject({ changed: true })
  }
})

test('a name that precedes every worker group is accepted, and reported once another group starts', async () => {
  await start()
  await publish('mial')
  await schedule('mial')
  expect(await reported()).toEqual([])
  await create('mail')
  await eventually(async () => expect(await reported()).toHaveLength(1), WAIT_MS)
})

test("an outbox row's mistyped group is accepted, and health reports it until its keys are freed", async () => {
  await start()
  await create('mail')
  await relay(1)
  const summary = 'Unique jobs or ticks in jobs wait for group mial, which does not exist'
  await eventually(async () => expect(await reported()).toEqual([summary]), WAIT_MS)
  await create('mial')
  expect(await runSluice(['group', 'delete', 'mial', '--topic', 'jobs'], cluster)).toMatchObject({ code: 0 })
  await eventually(async () => expect(await reported()).toEqual([]), WAIT_MS)
  await relay(2)
  expect(await messagesOf('jobs')).toHaveLength(2)
})

test('the previous feature level accepts a mistyped group, as its release does', async () => {
  await start({ featureLevel: RUNNING_LEVELS.min })
  await create('mail')
  expect(await publish('mial')).toMatchObject({ offset: 0 })
  expect(await schedule('mial')).toMatchObject({ changed: true })
})
