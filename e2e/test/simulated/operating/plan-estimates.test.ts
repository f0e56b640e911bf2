import { randomBytes } from 'node:crypto'
import { expect, test } from '@jest/globals'
import type { ResponseOf } from '@sluice/contracts'
import { delay } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { cluster, connect, useClusterPerTest } from '../fixture.js'

const MESSAGE_BYTES = 256 * 1024
const TOPIC_PARTITIONS_MAX = 50
/** The duration of the last moves is mostly latency, so the estimates in the last part of a plan are not compared. */
const COMPARED_SHARE = 0.8
const POLL_MS = 500
const LIMIT_MS = 300_000

interface Scenario {
  readonly partitions: number
  readonly messagesPerPartition: number
  /** How many times slower than usual the new broker's disk and database are. */
  readonly slowness: number
}

interface Estimate {
  readonly expectedMs: number
  readonly actualMs: number
}

const startCluster = useClusterPerTest({
  env: { SLUICE_READ_MANAGER_COUNT: '1', BROKER_COPY_BYTES_PER_SECOND: String(1024 * 1024) },
})

async function fill({ partitions, messagesPerPartition }: Scenario): Promise<void> {
  const sluice = connect()
  const value = randomBytes(MESSAGE_BYTES).toString('base64').slice(0, MESSAGE_BYTES)
  for (let left = partitions; left > 0; left -= TOPIC_PARTITIONS_MAX) {
    const [topic, count] = [`topic-${left}`, Math.min(left, TOPIC_PARTITIONS_MAX)]
    await sluice.createTopic(topic, { partitions: count })
    for (let i = 0; i < count * messagesPerPartition; i++)
      await sluice.publish(topic, value, { partition: (i % count) + 1 })
  }
}

/** Replaces broker 1, and returns the plan's estimates, each with the time that the plan then still took. */
async function estimatesOfReplacement(scenario: Scenario): Promise<readonly Estimate[]> {
  await startCluster()
  await fill(scenario)
  // The brokers truncate their logs meanwhile, so the new one needs snapshots.
  await delay(12_000)
  cluster.simulated.brokers[0]!.kill()
  await delay(5000)
  const { port, database, disk } = await cluster.startExtraBroker()
  database.latencyMs *= scenario.slowness
  disk.latencyMs *= scenario.slowness
  await cluster.api.must('POST', '/broker', { port })
  await cluster.api.must('DELETE', '/broker/1', { force: true })
  const samples: { readonly at: number; readonly expectedMs: number }[] = []
  await until(async () => {
    await delay(POLL_MS)
    const plan = (await cluster.api.get('/rebalance')).body as Partial<ResponseOf<'getRebalance'>>
    if (plan.state === 'running') samples.push({ at: Date.now(), expectedMs: plan.expected_ms! })
    return plan.state === 'done' && plan.moves_total === scenario.partitions
  }, LIMIT_MS)
  const endedAt = Date.parse((await cluster.api.must('GET', '/rebalance'))['ended_at'] as string)
  return samples.map(({ at, expectedMs }) => ({ expectedMs, actualMs: endedAt - at }))
}

/** Returns the estimates that are wrong by more than a factor of two, from a share of the plan's duration on. */
function wrongEstimates(all: readonly Estimate[], fromShare: number): readonly Estimate[] {
  const durationMs = all[0]!.actualMs
  const compared = all.filter(
    ({ actualMs }) =>
      actualMs <= (1 - fromShare) * durationMs && actualMs > (1 - COMPARED_SHARE) * durationMs,
  )
  expect(compared.length).toBeGreaterThan(5)
  return compared.filter(({ expectedMs, actualMs }) => Math.abs(Math.log2(expectedMs / actualMs)) > 1)
}

test('for many empty partitions on a slow machine, every estimate from the first on is within a factor of two', async () => {
  const all = await estimatesOfReplacement({ partitions: 400, messagesPerPartition: 0, slowness: 60 })
  expect(wrongEstimates(all, 0)).toEqual([])
})

test('with a throttle far below the default, the estimates are within a factor of two from half time on', async () => {
  const all = await estimatesOfReplacement({ partitions: 12, messagesPerPartition: 8, slowness: 1 })
  expect(wrongEstimates(all, 0.5)).toEqual([])
})
