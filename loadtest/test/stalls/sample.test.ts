import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { Closers } from '@sluice/foundation'
import { CASES } from '../../src/stalls/cases/index.js'
import { measure, type Measurement } from '../../src/stalls/measure.js'
import { ProbedCluster } from '../../src/stalls/probed-cluster.js'
import { Site } from '../../src/stalls/site.js'

const SIZE = 1000
const BURST = 100
const CPU_MS_MAX = 60_000
const closers = new Closers()
let site: Site

beforeAll(async () => {
  site = new Site(await ProbedCluster.start({}, closers), SIZE, BURST)
  await site.cluster.observe()
}, 180_000)

afterAll(() => closers.closeAll(), 60_000)

/** Returns the last phase of a case, after checking that every request did its work. */
async function run(name: string): Promise<Measurement> {
  const phases: Measurement[] = []
  for await (const phase of measure(
    CASES.find((one) => one.name === name)!,
    site,
    CPU_MS_MAX,
  ))
    phases.push(phase)
  for (const phase of phases) expect(phase).toMatchObject({ abandonedCount: 0, restartCount: 0 })
  expect(phases.flatMap(({ failures }) => Object.entries(failures))).toEqual([])
  return phases.at(-1)!
}

test.each([
  'cancelJobs: all waiting',
  'retryJobs: all failed',
  'retryJobs: all expired',
  'discardJobs: all failed',
  'redrive: expired',
  'acknowledge: all jobs, with results',
])(
  '%s shares each log entry among many jobs',
  async (name) => {
    const { itemCount, entryCount } = await run(name)
    expect(itemCount).toBe(SIZE)
    expect(entryCount).toBeGreaterThan(0)
    expect(entryCount).toBeLessThan(SIZE / 10)
  },
  180_000,
)

test('the dead letters of jobs that fail together share log entries', async () => {
  const { entryCount } = await run('background: dead letters of failed jobs')
  expect(entryCount).toBeGreaterThan(0)
  expect(entryCount).toBeLessThan(SIZE / 5)
}, 180_000)

test.each(['getJob: delayed', 'rescheduleJob: delayed', 'Kafka OffsetCommit'])(
  'every request in a burst of %s does its work',
  async (name) => {
    const { requestCount, itemCount } = await run(name)
    expect(requestCount).toBe(BURST)
    expect(itemCount).toBeGreaterThanOrEqual(BURST)
  },
  180_000,
)
