import { expect, test } from '@jest/globals'
import { jobJson, listRows, statusRows } from '../src/commands/remote/jobs/job-text.js'

const PLAIN = {
  id: 'a',
  receiptId: 'a',
  topic: 'jobs',
  group: 'workers',
  state: 'active',
  attempts: 1,
} as const
const OWN = { ...PLAIN, id: 'b', priority: -5, maxDeliveries: 3, stalls: 2 }

test("a job's priority, limit and stalls are shown only if it has them", () => {
  expect(statusRows(OWN)).toEqual([
    ...statusRows({ ...PLAIN, id: 'b' }),
    ['max deliveries', '3'],
    ['stalls', '2'],
    ['priority', '-5'],
  ])
  expect(listRows([PLAIN, OWN]).map((row) => row.at(-1))).toEqual(['priority', '-', '-5'])
})

test("--json names a job's options as the HTTP API does", () => {
  expect(jobJson(OWN)).toEqual({ ...jobJson(PLAIN), job_id: 'b', priority: -5, max_deliveries: 3, stalls: 2 })
})
