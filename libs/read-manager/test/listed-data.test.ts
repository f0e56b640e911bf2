import { expect, test } from '@jest/globals'
import { withData } from '../src/jobs/listed-data.js'

test('a list that has waited beyond its deadline still reads its first job, and omits the data of the others', async () => {
  let nowMs = 0
  const parts = {
    clock: { monotonic: () => (nowMs += 2000) },
    jobDirectory: { owners: () => Promise.resolve([]), locate: () => Promise.resolve({ kind: 'unknown' }) },
  }
  const jobs = [0, 1].map((offset) => ({ topic: 'mail', job_id: `mail.1:${offset}:1000` }))
  const listed = await withData(
    parts as never,
    { topic: 'mail', group: 'workers' } as never,
    jobs as never,
    () => {},
  )
  expect(listed).toEqual([
    { ...jobs[0], data_error: expect.stringContaining('the topic has no such job') },
    { ...jobs[1], data_omitted: true },
  ])
})
