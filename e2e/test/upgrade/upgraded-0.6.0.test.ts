import { expect } from '@jest/globals'
import type { Published, Sluice } from '@sluice/client'
import { eventually } from '@sluice/foundation/testing'
import { joinGroup } from '../simulated/api/group-member.js'
import { describeUpgrade, type Scenario, WAIT_MS } from './upgrade-suite.js'

const EVERY_SECOND = { cron: '* * * * * *' }
const LETTERS = "SELECT value FROM messages WHERE topic = 'jobs.dead' ORDER BY message_offset"
const FAILED_AND_WAITING = ['a-failed', 'a-waiting', 'b-failed', 'b-waiting']

function reaches(sluice: Sluice, job: Published, state: string): Promise<void> {
  return eventually(async () => expect((await sluice.job(job).status()).state).toBe(state), WAIT_MS)
}

/** Replaces a group that has a failed and a waiting job of the keys `a` and `b`, and its own dead-letter topic. */
async function replaceGroup(sluice: Sluice, topic: string, settings: object = {}) {
  const publish = (name: string) =>
    Promise.all(['a', 'b'].map((key) => sluice.publish(topic, `${key}-${name}`, { key })))
  await sluice.createTopic(topic, { partitions: 1 })
  const replaced = await joinGroup(sluice, topic, { dead_letter_topic: `${topic}-failed` })
  const failed = await publish('failed')
  await replaced.settle('nack', await replaced.take(), { dead_letter: true })
  for (const job of failed) await reaches(sluice, job, 'failed')
  await publish('completed')
  await replaced.drain()
  await publish('waiting')
  const next = await joinGroup(sluice, topic, { group: 'new', start: { group: 'workers' }, ...settings })
  return { replaced, next, failed }
}

async function retry(sluice: Sluice, jobs: readonly Published[]): Promise<void> {
  for (const job of jobs) {
    await reaches(sluice, job, 'failed')
    expect(await sluice.job(job).retry()).toMatchObject({ retried: true })
  }
}

async function ranBy(member: Awaited<ReturnType<typeof joinGroup>>): Promise<readonly string[]> {
  return (await member.drain()).flat().sort()
}

const replacedGroup: Scenario = async ({ sluice: old }) => {
  const { replaced, next, failed } = await replaceGroup(old, 'kept')

  return async ({ sluice }) => {
    await replaced.send('deregister')
    await retry(sluice, failed)
    expect(await ranBy(next)).toEqual(FAILED_AND_WAITING)
  }
}

const deletedGroup: Scenario = async ({ sluice: old }) => {
  const { replaced, next, failed } = await replaceGroup(old, 'deleted')
  await replaced.send('deregister')
  for (const job of failed) await reaches(old, job, 'unknown')

  return async ({ sluice }) => {
    for (const name of ['deleted-failed', 'deleted.dead'])
      await sluice.request('PATCH', '/groups/new', { topic: 'deleted', dead_letter_topic: name })
    await retry(sluice, failed)
    expect(await ranBy(next)).toEqual(FAILED_AND_WAITING)
  }
}

const narrowedGroup: Scenario = async ({ sluice: old }) => {
  const { replaced, next, failed } = await replaceGroup(old, 'narrowed', { filter: { key: 'a' } })
  expect(await ranBy(next)).toEqual(['a-waiting'])

  return async ({ sluice }) => {
    await expect(replaced.send('deregister')).rejects.toMatchObject({ code: 'GROUP_NOT_EMPTY' })
    const rest = await joinGroup(sluice, 'narrowed', {
      group: 'rest',
      start: { group: 'workers' },
      filter: { key: { not: 'a' } },
    })
    await replaced.send('deregister')
    await retry(sluice, failed)
    expect([await ranBy(next), await ranBy(rest)]).toEqual([['a-failed'], ['b-failed', 'b-waiting']])
  }
}

const schedule: Scenario = async ({ sluice: old }) => {
  await old.schedule('ticks', 'old', EVERY_SECOND)

  return async ({ sluice }) => {
    await eventually(
      async () => expect((await sluice.schedules('ticks'))[0]).toHaveProperty('lastRun'),
      WAIT_MS,
    )
    await sluice.pauseSchedule('ticks', 'old')
    expect(await sluice.schedule('ticks', 'old', EVERY_SECOND)).toMatchObject({
      changed: false,
      state: 'paused',
    })
  }
}

const headersLikeDeadlines: Scenario = async ({ sluice: old }) => {
  await old.publish('codes', 'old', { headers: { 'expires-at': '1', 'x-sluice.deadline': '1' } })
  await expect(old.publish('codes', 'old', { headers: { 'sluice.deadline': '1' } })).rejects.toThrow(
    'reserved',
  )

  return async ({ sluice }) => {
    await sluice.publish('codes', 'late', { expiresAt: new Date('2001-01-01') })
    await sluice.publish('codes', 'new')
    const started: string[] = []
    for await (const { text } of sluice.subscribe('codes', { group: 'workers' }))
      if (started.push(text) === 2) break
    expect(started).toEqual(['old', 'new'])
  }
}

function shows(sluice: Sluice, query: string, values: readonly (string | null)[]): Promise<void> {
  return eventually(async () => {
    const { rows } = await sluice.request('POST', '/broker/1/sql', { query })
    expect(rows).toEqual(values.map((value) => [value]))
  }, WAIT_MS)
}

const removedDeadLetters: Scenario = async ({ sluice: old }) => {
  const finishedIn = (topic: string) =>
    `SELECT value FROM finished_jobs WHERE topic = '${topic}' ORDER BY message_offset`
  const texts = ['a', 'b', 'c', 'd', 'e']
  await old.createTopic('jobs', { partitions: 1 })
  const failing = old.work('jobs', { maxDeliveries: 1 }, (message) => message.nack())
  const receipts: Published[] = []
  for (const text of texts) {
    receipts.push(await old.publish('jobs', text))
    await shows(old, LETTERS, texts.slice(0, receipts.length))
  }
  const alerting = old.work('jobs.dead', { group: 'alerts', results: true }, () => 'sent')
  await shows(old, finishedIn('jobs.dead'), texts)
  await Promise.all([failing.close(), alerting.close()])
  await old.request('POST', '/topics/jobs.dead/discard', { partition: 1, offset: 1 })
  await old.createTopic('flushed', { partitions: 1 })
  await shows(old, "SELECT name FROM topics WHERE name = 'flushed'", ['flushed'])

  return async ({ sluice }) => {
    await shows(sluice, LETTERS, ['a', 'c', 'd', 'e'])
    await sluice.request('POST', '/topics/jobs.dead/discard', { partition: 1, offset: 4 })
    await sluice.job(receipts[2]!).retry()
    await shows(sluice, LETTERS, ['a', 'd'])
    await shows(sluice, finishedIn('jobs'), ['a', 'd'])
    await shows(sluice, finishedIn('jobs.dead'), ['a', null, null, 'd', null])
  }
}

describeUpgrade(
  '0.6.0',
  {},
  {
    'failed jobs stay retriable when a group that it replaced is deleted': replacedGroup,
    "the upgrade guide's remedy recovers the failed jobs of a group that it deleted": deletedGroup,
    'a group that it replaced with a narrower one can be split': narrowedGroup,
    'its schedule records its runs, and can be paused': schedule,
    'its jobs never expire, whatever their headers': headersLikeDeadlines,
    'SQL omits the dead letters that were retried or discarded, also before the upgrade': removedDeadLetters,
  },
)
