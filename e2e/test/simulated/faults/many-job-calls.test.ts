import { expect, test } from '@jest/globals'
import type { Job, SluiceError } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { cluster, sluice, useCluster } from '../fixture.js'

const DAY_MS = 86_400_000
const COUNT = 300

useCluster({ env: { SLUICE_READ_MANAGER_COUNT: '1' }, client: { timeoutMs: 60_000 } })

const codeOf = (error: unknown) => (error as SluiceError).code

/** A third of the jobs has a schedule id, and a third has a dedup key. */
async function addJobs(topic: string, deliverAtOf: (n: number) => number): Promise<readonly Job[]> {
  await sluice.createTopic(topic, { partitions: 2 })
  await sluice.request('POST', '/consumer/register', { topic, group: 'workers', ack: 'each' })
  await sluice.publish(topic, 'creates the schedule log', { delayMs: DAY_MS })
  const jobs = Array.from({ length: COUNT }, async (_, n) => {
    const kind = [{}, { scheduleId: `${n}` }, { dedupKey: `${n}` }][n % 3]
    return sluice.job(await sluice.publish(topic, `${n}`, { deliverAt: deliverAtOf(n), ...kind }))
  })
  return Promise.all(jobs)
}

test('concurrent calls share their queries', async () => {
  const jobs = await addJobs('shared', () => Date.now() + DAY_MS)
  const { database } = cluster.simulated.brokers[(await cluster.leaderOf('shared:scheduled.1')).id - 1]!
  const calls: readonly (readonly [string, (job: Job) => Promise<{ readonly state: string }>])[] = [
    ['delayed', (job) => job.status()],
    ['delayed', (job) => job.reschedule({ delayMs: 2 * DAY_MS })],
    ['delayed', () => jobs[0]!.reschedule({ delayMs: 3 * DAY_MS })],
    ['delayed', (job) => job.status()],
    ['cancelled', (job) => job.cancel()],
  ]
  for (const [state, call] of calls) {
    const before = database.callCount
    const states = (await Promise.all(jobs.map(call))).map((status) => status.state)
    expect(new Set(states)).toEqual(new Set([state]))
    expect(database.callCount - before).toBeLessThan(COUNT / 2)
  }
})

test.each([150, 450])(
  'many calls that race with releases and a crash of the leader after %i ms do what they report',
  async (crashMs) => {
    const topic = `race${crashMs}`
    const startAt = Date.now() + 20_000
    const jobs = await addJobs(topic, (n) => startAt + 2 * ((n * 7) % COUNT))
    const leader = await cluster.leaderOf(`${topic}:scheduled.1`)
    await delay(startAt - 100 - Date.now())
    const races = jobs.map(async (job, n) => {
      await delay(2 * n)
      const move = () => job.reschedule({ delayMs: DAY_MS }).then(({ state }) => state, codeOf)
      const [status, ...ends] = await Promise.all([
        job.status(),
        move(),
        move(),
        n % 4 === 0 ? job.cancel().then(({ state }) => state) : move(),
      ])
      expect(status.state).not.toBe('unknown')
      if (n % 4 === 0) expect(ends[2]).toBe('cancelled')
      expect(ends.filter((end) => !['delayed', 'cancelled', 'JOB_NOT_DELAYED'].includes(end))).toEqual([])
      return ['cancelled', 'delayed'].find((state) => ends.includes(state)) ?? 'waiting'
    })
    await delay(100 + crashMs)
    cluster.kill(leader)
    const expected = await Promise.all(races)
    expect(new Set(expected)).toEqual(new Set(['delayed', 'waiting', 'cancelled']))
    await delay(10_000)
    expect(await Promise.all(jobs.map(async (job) => (await job.status()).state))).toEqual(expected)
    const stored: number[] = []
    for await (const { text } of sluice.subscribe(topic, { follow: false })) stored.push(Number(text))
    // A job that was cancelled after its release stays in the topic.
    expect(new Set(stored).size).toBe(stored.length)
    expect(stored.filter((n) => expected[n] !== 'cancelled').sort((a, b) => a - b)).toEqual(
      [...expected.keys()].filter((n) => expected[n] === 'waiting'),
    )
  },
)
