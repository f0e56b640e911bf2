import { expect } from '@jest/globals'
import type { Job, Sluice, Worker } from '@sluice/client'
import { eventually } from '@sluice/foundation/testing'
import { joinGroup } from '../simulated/api/group-member.js'
import { describeUpgrade, HOUR_MS, type Scenario, WAIT_MS } from './upgrade-suite.js'

const JOB_COUNT = 2000

const finishedJobs: Scenario = async ({ sluice: old }) => {
  await old.createTopic('reports', { partitions: 1, growth: 'off' })
  const queue = old.queue('reports')
  await queue.create({ retentionAckedMs: HOUR_MS })
  await old.publishAll(
    'reports',
    Array.from({ length: JOB_COUNT }, (_, n) => ({ value: String(n) })),
  )
  const options = { maxDeliveries: 1, concurrency: 200, results: true, onError: () => undefined }
  const worker = old.work('reports', options, ({ text }) =>
    Number(text) % 4 === 0 ? Promise.resolve('sent') : Promise.reject(new Error('failed')),
  )
  await eventually(async () => {
    const { waiting, active, retrying } = await queue.countJobs()
    expect(waiting.count + active.count + retrying.count).toBe(0)
  }, WAIT_MS)
  await worker.close()
  expect((await queue.countJobs()).failed).toEqual({ count: 1000, accuracy: 'at_least' })

  return ({ sluice }) =>
    eventually(
      async () =>
        expect(await sluice.queue('reports').countJobs()).toMatchObject({
          retrying: { count: 0, due: 0 },
          completed: { count: 500, accuracy: 'exact' },
          failed: { count: 1500, accuracy: 'exact' },
        }),
      WAIT_MS,
    )
}

function startMailWorker(sluice: Sluice): Worker {
  return sluice.work('mail', { maxDeliveries: 1 }, async (message) => {
    if (message.text === 'fails') message.nack()
    else if (message.text === 'plain') message.ack()
    else await message.ackAndWait({ result: 7, discard: message.text === 'discards' })
  })
}

async function runMail(sluice: Sluice, text: string, state = 'completed'): Promise<Job> {
  const job = sluice.job(await sluice.publish('mail', text))
  await eventually(async () => expect((await job.status()).state).toBe(state), WAIT_MS)
  return job
}

const completedJobs: Scenario = async ({ sluice: old }) => {
  const oldWorker = startMailWorker(old)
  const [plain, stored] = [await runMail(old, 'plain'), await runMail(old, 'stored')]
  await (await runMail(old, 'fails', 'failed')).discard()
  for (const text of ['later', 'latest']) await runMail(old, text)
  await oldWorker.close()

  return async ({ sluice }) => {
    const queue = sluice.queue('mail')
    const completed = { states: ['completed'], returnJobs: true } as const
    const { jobs } = await queue.discardJobs({ ...completed, keep: 2 })
    // `keep` counts the jobs without a finish time separately, so it spares the plain ack.
    expect(jobs!.map(({ id }) => id)).toEqual([stored.id])
    const oldest = await queue.discardJobs({ ...completed, all: true, order: 'earliest-finished', limit: 1 })
    expect(oldest.jobs!.map(({ id }) => id)).toEqual([plain.id])
    const worker = startMailWorker(sluice)
    expect(await (await runMail(sluice, 'discards', 'unknown')).result()).toBe(7)
    await worker.close()
    expect(await queue.countJobs()).toMatchObject({ completed: { count: 2 }, failed: { count: 0 } })
  }
}

const cutRetentions: Scenario = async ({ sluice: old }) => {
  const finishedTopics = ['alone', 'shared', 'removed', 'extended']
  const hoursOf = async (sluice: Sluice): Promise<readonly number[]> => {
    const topics = await Promise.all(
      [...finishedTopics, 'archive'].map((topic) => sluice.describeTopic(topic)),
    )
    return topics.map(
      ({ retentionAckedMs, retentionMs }) => (retentionAckedMs ?? retentionMs ?? Infinity) / HOUR_MS,
    )
  }
  for (const topic of finishedTopics) await old.createTopic(topic, { retentionAckedMs: 720 * HOUR_MS })
  await old.request('POST', '/consumer/register', { topic: 'shared', group: 'ledger', ack: 'manual' })
  await old.queue('removed', { group: 'audit' }).create()
  for (const topic of finishedTopics) await old.queue(topic).create({ retentionAckedMs: HOUR_MS })
  await old.alterTopic('removed', { retentionAckedMs: null })
  await old.alterTopic('extended', { retentionAckedMs: 960 * HOUR_MS })
  await old.createTopic('archive', { retentionMs: 720 * HOUR_MS })
  await old.queue('moved').create({ deadLetterRetentionMs: HOUR_MS })
  await old.queue('moved').create({ deadLetterTopic: 'archive' })
  await eventually(async () => expect(await hoursOf(old)).toEqual([1, 1, Infinity, 960, 1]), WAIT_MS)

  return async ({ sluice }) => {
    for (const topic of ['alone', 'shared', 'extended'])
      await sluice.queue(topic).create({ retentionAckedMs: HOUR_MS })
    await sluice.queue('removed').create()
    await sluice.queue('moved').create({ deadLetterRetentionMs: HOUR_MS })
    expect(await hoursOf(sluice)).toEqual([1, 720, Infinity, 960, 720])
  }
}

const uniqueJobs: Scenario = async ({ sluice: old }) => {
  await old.publish('ids', 'job', { dedupKey: 'completed', dedupUntil: 'finished' })
  const group = await joinGroup(old, 'ids')
  await eventually(async () => expect((await group.drain()).flat()).toHaveLength(1), WAIT_MS)
  await old.publish('ids', 'job', { dedupKey: 'waiting', dedupUntil: 'finished' })

  return async ({ sluice, restart }) => {
    const isDuplicate = async (dedupKey: string, dedupUntil?: 'finished' | 'removed'): Promise<boolean> =>
      (await sluice.publish('ids', 'job', { dedupKey, dedupUntil })).duplicate === true
    const keys = ['completed', 'waiting', 'new']
    expect(await Promise.all(keys.map((key) => isDuplicate(key, 'removed')))).toEqual([true, true, false])
    await restart()
    // A publish with only a window shows that the key has been stored with the new option.
    expect([await isDuplicate('completed'), await isDuplicate('completed', 'finished')]).toEqual([
      true,
      false,
    ])
  }
}

async function failJob(sluice: Sluice, topic: string, group: string): Promise<void> {
  const member = await joinGroup(sluice, topic, { group })
  const job = sluice.job(await sluice.publish(topic, group), { group })
  await member.settle('nack', await member.take(), { dead_letter: true })
  await eventually(async () => expect((await job.status()).state).toBe('failed'), WAIT_MS)
}

const deletedGroups: Scenario = async ({ sluice: old }) => {
  const periods = { 'deleted-without-period': undefined, 'deleted-with-period': HOUR_MS }
  for (const [topic, deadLetterRetentionMs] of Object.entries(periods)) {
    await old.createTopic(topic, { partitions: 1 })
    for (const group of ['billing', 'mail'])
      await old.queue(topic, { group }).create({ deadLetterRetentionMs })
    await failJob(old, topic, 'billing')
    await (await joinGroup(old, topic, { group: 'mail' })).drain()
    await failJob(old, topic, 'mail')
    const billing = await joinGroup(old, topic, { group: 'billing' })
    await billing.drain()
    await billing.send('deregister')
  }

  return async ({ sluice }) => {
    for (const topic of Object.keys(periods)) {
      await sluice.queue(topic, { group: 'mail' }).create({ deadLetterRetentionMs: 1 })
      await eventually(async () => {
        const { messages } = await sluice.request('GET', `/topics/${topic}.dead/messages`)
        expect(messages).toMatchObject([{ message: 'billing' }])
      }, WAIT_MS / 3)
    }
  }
}

// A graceful stop flushes the outcomes and the dedup keys to the database.
describeUpgrade(
  '0.9.0',
  { signal: 'SIGTERM' },
  {
    'its finished jobs are counted exactly': finishedJobs,
    'its completed jobs can be discarded': completedJobs,
    'the raise brings back the periods that a queue had cut, and keeps the others': cutRetentions,
    'the dead letters of a group that it deleted outlast a shorter period of another group': deletedGroups,
    "its unique jobs reject a publish with dedupUntil: 'removed'": uniqueJobs,
  },
)
