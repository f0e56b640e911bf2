import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { type JobListOptions, type PublishOptions, Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { SupervisedCluster } from '../../../src/simulation/supervised-cluster.js'
import { sluice as runSluice } from '../command.js'

const WAIT_MS = 120_000
const LATER = { key: 'customer', delayMs: 3_600_000 }

let cluster: SupervisedCluster
let sluice: Sluice
let topicCount = 0

beforeAll(async () => {
  cluster = await SupervisedCluster.start()
  sluice = new Sluice(`http://127.0.0.1:${cluster.port}`, { timeoutMs: WAIT_MS })
})
afterAll(async () => {
  await sluice.close({ timeoutMs: 0 })
  await cluster.destroy()
})

/** Creates a topic whose groups receive the messages that have their name as `type`. The group `audit` has no filter. */
async function topicWith(...groups: string[]) {
  const topic = `shared-${++topicCount}`
  await sluice.createTopic(topic, { partitions: 1 })
  for (const group of groups) {
    const filter = group === 'audit' ? undefined : { headers: { type: group } }
    await sluice.request('POST', '/consumer/register', {
      topic,
      group,
      ack: 'each',
      filter,
      max_deliveries: 1,
    })
  }
  return {
    topic,
    publish: (type: string, options: PublishOptions = {}) =>
      sluice.publish(topic, type, { ...options, headers: { type } }),
    list: async (group: string, state: JobListOptions['state'] = 'delayed') => {
      const jobs = []
      for await (const job of sluice.jobs(topic, { group, state })) jobs.push(job)
      return jobs
    },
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
      await publish(type, { ...LATER, ...name, delayMs: 10_000 })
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
  expect(await sluice.cancelJobs(topic, { group: 'news', key: LATER.key })).toEqual({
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
    (await runSluice(['job', ...args, '--group', 'audit'], cluster)).output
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
        ? sluice.cancelJobs(topic, { group: 'news', key: LATER.key })
        : sluice.job(job!).cancel(),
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
