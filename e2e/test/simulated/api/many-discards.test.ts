import { expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { SimulatedBackups } from '../../../src/simulation/simulated-backups.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { cluster, sluice, useCluster } from '../fixture.js'
import { joinGroup } from './group-member.js'

const WAIT_MS = 300_000
const DISCARD_COUNT = 100_000
const topic = 'invoices'

useCluster({ client: { timeoutMs: WAIT_MS } })

test('100,000 scattered discards leave every other job completed, also after a restart and a restore', async () => {
  await sluice.createTopic(topic, { partitions: 1 })
  const member = await joinGroup(sluice, topic, { deliveries_max: 1 })
  await sluice.publishAll(
    topic,
    Array.from({ length: 2 * DISCARD_COUNT }, (_, i) => ({ value: i % 2 === 0 ? 'good' : 'bad' })),
  )
  const completedIds: string[] = []
  while (completedIds.length < DISCARD_COUNT) {
    const jobs = await member.take()
    const [good, bad] = ['good', 'bad'].map((text) => jobs.filter(({ message }) => message === text))
    if (good!.length > 0) await member.settle('ack', good!)
    if (bad!.length > 0) await member.settle('nack', bad!)
    completedIds.push(...good!.map(({ job_id }) => job_id))
  }
  let discardedCount = 0
  await eventually(async () => {
    discardedCount += (await sluice.queue(topic).discardJobs({ all: true })).discarded
    expect(discardedCount).toBe(DISCARD_COUNT)
  }, WAIT_MS)

  const expectStates = async (): Promise<void> => {
    const none = { count: 0, accuracy: 'exact' }
    await eventually(
      async () =>
        expect(await sluice.countJobs(topic)).toMatchObject({
          completed: { count: DISCARD_COUNT, accuracy: 'exact' },
          failed: none,
          waiting: none,
        }),
      WAIT_MS,
    )
    const listed: string[] = []
    for (let after = ''; ;) {
      const page = await sluice.request('GET', `/topics/${topic}/jobs?state=completed&limit=1000${after}`)
      listed.push(...(page['jobs'] as { job_id: string }[]).map(({ job_id }) => job_id))
      if (page['next'] === undefined) break
      after = `&after=${encodeURIComponent(page['next'] as string)}`
    }
    expect(listed).toEqual(completedIds)
  }
  await expectStates()
  cluster.losePower()
  await cluster.up()
  await expectStates()
  const backups = new SimulatedBackups(currentWorld(), cluster.simulated)
  await backups.restore(await backups.take())
  await expectStates()
}, 1_800_000)
