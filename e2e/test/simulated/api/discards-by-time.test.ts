import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { sluice, topic, useCluster } from '../fixture.js'
import { joinGroup } from './group-member.js'
import { previewsOf } from './queries.js'

const states = ['completed'] as const

useCluster({ brokers: 1, topics: { prefix: 'by-time', partitions: 2 } })

/** Completes a job for each value, one after the other, and returns their finish times. */
async function complete(values: string, headersOf = (name: string) => ({ name })): Promise<number[]> {
  const member = await joinGroup(sluice, topic)
  const times: number[] = []
  for (const value of values) {
    const job = sluice.job(await sluice.publish(topic, value, { headers: headersOf(value) }))
    await member.settle('ack', await member.take(), { results: {} })
    times.push((await job.status()).finishedAt!)
    await delay(10)
  }
  return times
}

const left = async () => (await previewsOf(sluice.queue(topic).jobs({ order: 'earliest-finished' }))).join('')

test('finishedBy includes its own time, and keep counts no later job', async () => {
  const [queue, times] = [sluice.queue(topic), await complete('abcdef')]
  await queue.discardJobs({ states, finishedBy: times[0]! })
  expect(await left()).toBe('bcdef')
  await queue.discardJobs({ states, finishedBy: times[3]!, keep: 2 })
  expect(await left()).toBe('cdef')
})

test('finishedBy is rejected without a value, and beside an age', async () => {
  await complete('a')
  const queue = sluice.queue(topic)
  await expect(queue.discardJobs({ states, keep: 0, finishedBy: undefined as never })).rejects.toThrow(
    'finishedBy',
  )
  await expect(queue.discardJobs({ states, finishedBy: 1, olderThanMs: 0 })).rejects.toMatchObject({
    code: 'INVALID_REQUEST',
  })
  expect(await left()).toBe('a')
})

test('a discarded job is returned with its headers, unless they are large', async () => {
  await complete('ab', (value) => ({ name: value === 'a' ? 'small' : 'x'.repeat(1025) }))
  const { jobs } = await sluice.queue(topic).discardJobs({ states, all: true, returnJobs: true })
  expect(jobs!.map(({ headers }) => headers)).toEqual([{ name: 'small' }, undefined])
})
