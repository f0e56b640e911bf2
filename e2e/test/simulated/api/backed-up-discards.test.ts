import { expect, test } from '@jest/globals'
import { SimulatedBackups } from '../../../src/simulation/simulated-backups.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { cluster, sluice, topic, useCluster } from '../fixture.js'
import { joinGroup } from './group-member.js'
import { countOf, stateOf } from './queries.js'

useCluster({ client: { timeoutMs: 120_000 }, topics: { prefix: 'backed-up', partitions: 1 } })

test('discards during a backup make no other job unknown after its restore', async () => {
  const member = await joinGroup(sluice, topic, { deliveries_max: 1, order: 'any', lease_ms: 600_000 })
  const values = ['acked', 'running', 'failed', 'trimmed', 'acked', 'kept']
  await sluice.publishAll(
    topic,
    values.map((value) => ({ value })),
  )
  const jobs = await member.take()
  const named = (value: string) => jobs.filter(({ message }) => message === value)
  await member.settle('ack', named('acked'))
  await member.settle('nack', named('failed'))
  for (const value of ['trimmed', 'kept']) await member.settle('ack', named(value), { results: {} })
  const backups = new SimulatedBackups(currentWorld(), cluster.simulated)
  let discarding: Promise<void> | undefined
  const discard = async () => {
    await member.settle('ack', named('running'), { discard: true })
    for (const { job_id } of [...named('failed'), ...named('trimmed')])
      await sluice.job(job_id).discard({ states: ['completed', 'failed'] })
  }

  const directory = await backups.take({
    async beforeRequest(path) {
      if (path.includes('/outcomes')) await (discarding ??= discard())
    },
  })
  await backups.restore(directory)

  expect(await Promise.all(jobs.map(({ job_id }) => stateOf(job_id)))).toEqual([
    'completed',
    'active',
    'unknown',
    'unknown',
    'completed',
    'completed',
  ])
  expect([await countOf('completed'), await member.take()]).toEqual([3, []])
})
