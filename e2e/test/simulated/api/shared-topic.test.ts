import { expect, test } from '@jest/globals'
import type { JobListOptions, PublishOptions } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { scrape, total } from '../../../src/harness/scrape.js'
import { sluice as runSluice } from '../command.js'
import { cluster, sluice, useCluster } from '../fixture.js'
import { listed } from './queries.js'

const WAIT_MS = 120_000
const LATER = { key: 'customer', delayMs: 3_600_000 }
const SOON = { ...LATER, delayMs: 10_000 }
const UNIQUE = { dedupKey: 'k', dedupUntil: 'finished' } as const

let topicCount = 0

useCluster({ client: { timeoutMs: WAIT_MS } })

/** Creates a topic whose groups receive the messages that have their name as `type`. The group `audit` has no filter. */
async function topicWith(...groups: string[]) {
  const topic = `shared-${++topicCount}`
  await sluice.createTopic(topic, { partitions: 1 })
  const ids = new Map<string, unknown>()
  const send = (route: string, group: string, body = {}) =>
    sluice.request('POST', `/consumer/${route}`, { topic, consumer_id: ids.get(group), ...body })
  for (const group of groups) {
    const filter = group === 'audit' ? undefined : { headers: { type: group } }
    const { consumer_id } = await sluice.request('POST', '/consumer/register', {
      topic,
      group,
      ack: 'each',
      filter,
      max_deliveries: 1,
    })
    ids.set(group, consumer_id)
  }
  return {
    send,
    topic,
    pause: (group: string) => send('pause', group),
    publish: (type: string, options: PublishOptions = {}) =>
      sluice.publish(topic, type, { ...options, headers: { type } }),
    list: (group: string, state: JobListOptions['state'] = 'delayed') => listed(topic, { group, state }),
    drain: async (group: string, { fails = false } = {}) => {
      const texts = []
      for await (const message of sluice.subscribe(topic, { group, follow: false })) {
        texts.push(message.text)
        if (fails) message.nack()
      }
      return texts
    },
  }
}

test('a group lists, counts and cancels only the delayed messages that it matches', async () => {
  const { topic, publish, list, drain } = await topicWith('news', 'bills', 'audit')
  for (const type of ['bills', 'news'])
    for (const name of [{}, { dedupKey: type }, { scheduleId: type }])
      await publish(type, { ...SOON, ...name })
  expect((await list('news')).map((job) => job.messagePreview)).toEqual(['news', 'news', 'news'])
  expect((await sluice.countJobs(topic, { group: 'news' })).delayed).toEqual({ count: 3, accuracy: 'exact' })

  for (const reference of [...(await list('bills')), { topic, dedupKey: 'bills' }]) {
    const job = sluice.job(reference, { group: 'news' })
    expect([await job.status(), await job.retry()]).toMatchObject([
      { state: 'unknown' },
      { state: 'unknown' },
    ])
    const path = `/topics/${topic}/jobs/${encodeURIComponent(job.id)}/cancel`
    expect(await sluice.request('POST', path, { group: 'news' })).toHaveProperty('job.state', 'unknown')
  }
  expect(await sluice.cancelJobs(topic, { group: 'news', key: LATER.key, forAllGroups: true })).toEqual({
    cancelled: 3,
    cancelling: 0,
    otherGroups: ['audit'],
  })
  await delay(11_000)
  expect([await drain('news'), await drain('bills')]).toEqual([[], ['bills', 'bills', 'bills']])
})

test('the CLI names the other groups that lose a delayed job', async () => {
  const { topic, publish } = await topicWith('news', 'bills', 'audit')
  for (const type of ['news', 'bills']) await publish(type, { ...LATER, dedupKey: type })
  const job = async (...args: string[]) =>
    (await runSluice(['job', ...args, '--group', 'audit', '--for-all-groups'], cluster)).output
  expect(await job('cancel', topic, '--dedup-key', 'news')).toContain('also affects: news.')
  expect(await job('cancel-all', topic, '--key', LATER.key)).toContain('also affects: bills.')
})

test('a cancellation that races with a replacement never removes the message of another group', async () => {
  const { topic, publish, list } = await topicWith('news', 'bills')
  const roundCount = 40
  for (let round = 0; round < roundCount; round++) {
    const options = { ...LATER, scheduleId: `id-${round}` }
    await publish('news', options)
    const [job] = await list('news')
    await Promise.allSettled([
      round % 2 === 0
        ? sluice.cancelJobs(topic, { group: 'news', key: LATER.key, forAllGroups: true })
        : sluice.job(job!).cancel({ forAllGroups: true }),
      delay(Math.floor(round / 2)).then(() => publish('bills', options)),
    ])
  }
  expect(await list('bills')).toHaveLength(roundCount)
})

test('a redrive of one group leaves the dead letters of the others at their offsets', async () => {
  const { topic, publish, list, drain } = await topicWith('news', 'bills')
  for (const type of ['news', 'bills', 'news', 'news', 'bills']) {
    const job = sluice.job(await publish(type), { group: type })
    await drain(type, { fails: true })
    await eventually(async () => expect((await job.status()).state).toBe('failed'), WAIT_MS)
  }
  const redrive = (body: object) => sluice.request('POST', `/topics/${topic}.dead/redrive`, body)
  await expect(redrive({ group: 'misspelt' })).rejects.toMatchObject({ code: 'GROUP_NOT_FOUND' })
  await expect(redrive({ group: 'news', offset: 1 })).rejects.toMatchObject({ code: 'GROUP_MISMATCH' })
  expect(await redrive({ group: 'news', dry_run: true })).toMatchObject({ moved: 3, skipped: 0, left: 5 })
  expect(await redrive({ group: 'news', max_messages: 2 })).toMatchObject({ moved: 2, left: 3 })
  expect(
    (await runSluice(['topic', 'redrive', `${topic}.dead`, '--group', 'news'], cluster)).output,
  ).toContain('Redrove 1 ')
  expect(await redrive({ group: 'news' })).toMatchObject({ moved: 0, left: 2 })

  const offsets = []
  for await (const { offset } of sluice.subscribe(`${topic}.dead`, { follow: false })) offsets.push(offset)
  expect(offsets).toEqual([1, 4])
  expect([await drain('news'), await drain('bills')]).toEqual([['news', 'news', 'news'], []])
  expect(await list('bills', 'failed')).toHaveLength(2)
})

test.each([
  ['news', undefined],
  ['news', 'news'],
  ['workers', undefined],
])(
  'a unique key ignores the group %s that rejects its job, with the dedup group %s',
  async (other, dedupGroup) => {
    const { topic, publish, pause, drain } = await topicWith(other, 'bills')
    const isDuplicate = async () => (await publish('bills', { ...UNIQUE, dedupGroup })).duplicate === true
    expect(await isDuplicate()).toBe(false)
    await delay(3000)
    expect(await isDuplicate()).toBe(true)

    await publish(other)
    await drain('bills')
    expect(await isDuplicate()).toBe(false)
    await drain('bills')
    await pause(other)
    await delay(10_000)
    cluster.kill(await cluster.leaderOf(`${topic}.1`))
    expect([await isDuplicate(), await isDuplicate()]).toEqual([false, true])
  },
)

test('a group that is created later holds the key of a job that it matches', async () => {
  const { topic, publish, pause } = await topicWith('news')
  await pause('news')
  await publish('bills', UNIQUE)
  expect(await publish('bills', UNIQUE)).toMatchObject({ offset: 1 })
  await sluice.job({ topic, dedupKey: 'k' }, { group: 'news' }).status()
  const filter = { headers: { type: 'bills' } }
  await sluice.request('POST', '/consumer/register', { topic, group: 'bills', ack: 'each', filter })
  await sluice.countJobs(topic, { group: 'bills' })
  expect(await publish('bills', UNIQUE)).toMatchObject({ offset: 1, duplicate: true })
})

test('a finished key expires although a paused group has not passed its job', async () => {
  const { topic, publish, pause, drain } = await topicWith('news', 'bills')
  await sluice.request('PATCH', `/topics/${topic}`, { dedup_window_ms: 1000 })
  await pause('news')
  await publish('bills', UNIQUE)
  await drain('bills')
  await delay(240_000)
  expect((await sluice.job({ topic, dedupKey: 'k' }, { group: 'bills' }).status()).state).toBe('unknown')
})

test('a schedule skips a tick only for the groups that match it', async () => {
  const { topic, pause, drain } = await topicWith('news', 'bills')
  await pause('news')
  const path = `/topics/${topic}/schedules/often`
  await sluice.request('PUT', path, {
    cron: '* * * * * *',
    message: 'tick',
    headers: { type: 'bills' },
    overlap: 'skip',
  })
  for (let round = 0; round < 2; round++) {
    await delay(4000)
    expect((await sluice.countJobs(topic, { group: 'bills' })).waiting.count).toBe(1)
    expect((await sluice.request('POST', `${path}/run`))['reason']).toMatch(/unfinished in group bills$/)
    await drain('bills')
  }
  await sluice.request('PUT', path, { cron: '0 0 1 1 *', message: 'tick', overlap: 'skip' })
  expect((await runSluice(['schedule', 'list', topic], cluster)).output).toContain('(no filter matches)')
})

test('a small group has exact counts and lag, and a large one marks them as bounds', async () => {
  const group = 'counted'
  const { topic, publish, pause, send, drain } = await topicWith(group)
  const publishMany = (type: string, length: number) =>
    Promise.all(Array.from({ length }, () => publish(type)))
  const lags = async () => {
    await delay(25_000)
    const { topics } = await sluice.request('GET', `/groups/${group}`)
    const { groups } = await sluice.request('GET', `/group-stats?group=${group}`)
    return ([topics, groups].flat() as Record<string, unknown>[]).map((one) =>
      [one['lag'], one['lag_is_upper_bound']].join(),
    )
  }
  for (const type of [group, 'other', group]) await publish(type)
  await drain(group)
  await pause(group)
  await publishMany('other', 5000)
  const [cancelled] = await publishMany(group, 4)
  await publish('other')
  await sluice.job(cancelled!, { group }).cancel()
  const counts = await sluice.countJobs(topic, { group })
  expect(counts).toMatchObject({ waiting: { count: 3 }, completed: { count: 2 }, cancelled: { count: 1 } })
  expect(new Set(Object.values(counts).map(({ accuracy }) => accuracy))).toEqual(new Set(['exact']))
  expect(await lags()).toEqual(['3,', '3,'])
  expect(total(await scrape(cluster, 'broker'), 'sluice_consumer_lag_messages', { topic })).toBe(3)

  await send('seek', group, { to: 'earliest' })
  expect(await lags()).toEqual(['5,', '5,'])

  await publishMany(group, 2100)
  await publish('other')
  expect(await lags()).toEqual(['2106,true', '2106,true'])
  expect((await sluice.countJobs(topic, { group })).waiting).toEqual({ count: 2001, accuracy: 'at_least' })
  expect((await runSluice(['group', 'describe', group], cluster)).output).toContain('up to 2106')
})
