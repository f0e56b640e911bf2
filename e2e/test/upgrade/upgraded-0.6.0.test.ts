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
    await replaced.send('deregister', { force: true })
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
    await replaced.send('deregister', { force: true })
    await retry(sluice, failed)
    expect([await ranBy(next), await ranBy(rest)]).toEqual([['a-failed'], ['b-failed', 'b-waiting']])
  }
}

/** Replaces a group with one for the key `a`, and that with one without a filter, which later levels reject. */
async function narrowAndWiden(sluice: Sluice, topic: string) {
  const publish = (value: string) => sluice.publish(topic, value, { key: value[0]! })
  await sluice.createTopic(topic, { partitions: 1 })
  const first = await joinGroup(sluice, topic)
  const [left, unwanted, completed] = [await publish('b1'), await publish('b2'), await publish('a2')]
  const narrow = await joinGroup(sluice, topic, {
    group: 'a',
    start: { group: 'workers' },
    filter: { key: 'a' },
  })
  await narrow.drain()
  await publish('a3')
  const wide = await joinGroup(sluice, topic, { group: 'all', start: { group: 'a' } })
  return { publish, first, narrow, wide, left, unwanted, completed }
}

const widenedGroup: Scenario = async ({ sluice: old }) => {
  const topic = 'widened'
  const { first, narrow, wide, left, unwanted, completed } = await narrowAndWiden(old, topic)

  return async ({ sluice }) => {
    await narrow.send('deregister', { force: true })
    expect(await ranBy(wide)).toEqual(['a3'])
    expect(await sluice.job(unwanted).cancel()).toMatchObject({ state: 'cancelled' })
    await expect(first.send('deregister')).rejects.toThrow('1 waiting and 0 failed')
    await reaches(sluice, left, 'waiting')
    await reaches(sluice, completed, 'unknown')
    expect(await sluice.request('GET', `/topics/${topic}/jobs?state=waiting`)).toMatchObject({
      jobs: [{ message_preview: 'b1' }],
    })
    expect(await sluice.countJobs(topic)).toMatchObject({ waiting: { count: 1 } })
    const rest = { group: 'b', start: { group: 'workers' }, filter: { key: 'b' } }
    await expect(joinGroup(sluice, topic, rest)).rejects.toThrow('seek it back')
    await wide.send('seek', { to: 'earliest' })
    await reaches(sluice, unwanted, 'cancelled')
    expect(await ranBy(wide)).toEqual(['a2', 'a3', 'b1'])
  }
}

const deletedWiderGroup: Scenario = async ({ sluice: old }) => {
  const topic = 'widened-twice'
  const { publish, wide } = await narrowAndWiden(old, topic)
  const job = await publish('b3')
  expect(await ranBy(wide)).toContain('b3')
  await joinGroup(old, topic, { group: 'last', start: { group: 'all' } })

  return async ({ sluice }) => {
    await wide.send('deregister', { force: true })
    expect(await sluice.job(job).status()).toMatchObject({ state: 'unknown' })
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
    'jobs stay recoverable after a narrower group that it replaced with a wider one is deleted': widenedGroup,
    'a job that a deleted, wider successor has completed is not reported as waiting': deletedWiderGroup,
    'its schedule records its runs, and can be paused': schedule,
    'its jobs never expire, whatever their headers': headersLikeDeadlines,
    'SQL omits the dead letters that were retried or discarded, also before the upgrade': removedDeadLetters,
  },
)
