import { mkdtempSync, rmSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { expect, test } from '@jest/globals'
import { delay, systemRandom } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import type { Ended } from '../../../src/harness/command.js'
import type { SimulatedBroker } from '../../../src/simulation/simulated-broker.js'
import { brokerOf, consume, numbered, produce, viewOf } from '../../faults/forced-recovery.js'
import { sluice as run } from '../command.js'
import { cluster, onCleanup, sluice, useClusterPerTest } from '../fixture.js'

const LIMIT_MS = 60_000
/** Long enough for brokers to store their peers' marks. */
const APART_MS = 3000

let folder: string
let planCount = 0

const startCluster = useClusterPerTest()

async function start(brokers: number): Promise<readonly SimulatedBroker[]> {
  folder = mkdtempSync(path.join(os.tmpdir(), 'sluice-snapshots-'))
  await startCluster({ brokers, env: { BROKER_RECOVERY_QUIET_MS: '2000' } })
  onCleanup(() => rmSync(folder, { recursive: true }))
  return cluster.simulated.brokers
}

/** Takes a snapshot of each broker after a step, and leaves the cluster stopped and reverted. */
async function revert(
  brokers: readonly SimulatedBroker[],
  step: (i: number) => Promise<unknown>,
): Promise<void> {
  const snapshots: ReturnType<SimulatedBroker['snapshot']>[] = []
  for (const [i, broker] of brokers.entries()) {
    await step(i)
    await delay(APART_MS)
    // The snapshot catches a message at some stage of its replication.
    await sluice.publish('busy', `m${2 * i}`)
    const inFlight = sluice.publish('busy', `m${2 * i + 1}`)
    await delay(systemRandom().below(8))
    snapshots.push(broker.snapshot())
    await inFlight
  }
  await sluice.publish('orders', 'after the snapshots')
  await cluster.down()
  brokers.forEach((broker, i) => broker.rollBack(snapshots[i]!))
}

function plan(brokers: readonly SimulatedBroker[]): Promise<Ended> {
  const file = path.join(folder, `${++planCount}.json`)
  return run(
    ['recover', 'plan', '--out', file, '--broker', ...brokers.map(({ port }) => `127.0.0.1:${port}`)],
    cluster,
  )
}

/** Creates and applies a plan, and returns the output. */
async function recover(brokers: readonly SimulatedBroker[]): Promise<string> {
  const command = await eventually(async () => {
    await delay(1000)
    const made = await plan(brokers)
    if (made.code !== 0) throw new Error(made.output)
    return /recover apply .*/.exec(made.output)![0].split(' ')
  }, LIMIT_MS)
  const { code, output } = await run(command, cluster)
  if (code !== 0) throw new Error(output)
  return output
}

/** Completes jobs until one has the text `last`, and returns their texts. */
async function workUntil(last: string): Promise<readonly string[]> {
  const texts: string[] = []
  const stop = new AbortController()
  await sluice.work('jobs', { group: 'workers', signal: stop.signal }, ({ text }) => {
    texts.push(text)
    if (text === last) stop.abort()
  })
  return texts
}

test.each([[[1, 2, 3]], [[3, 2, 1]]])(
  'after a restore from snapshots of the brokers %j, a plan keeps the newest data and every broker',
  async (ids) => {
    const all = await start(3)
    const brokers = ids.map((id) => all[id - 1]!)
    await revert(brokers, async (i) => {
      await sluice.publish('orders', `order ${i}`)
      await sluice.publish(`created-${i}`, 'first')
      if (i > 0) await sluice.request('DELETE', '/topics/recreated')
      await produce(cluster, 'recreated', numbered(21 - 10 * i, i))
      await sluice.publish('jobs', `finished ${i}`, { delayMs: 500 })
      await workUntil(`finished ${i}`)
      await sluice.publish('jobs', `delayed ${i}`, { delayMs: 25_000 })
      if (i === 2) await sluice.publish('jobs', 'waiting')
    })
    const starting = cluster.up()

    expect(await recover(all)).toContain('No broker is evicted.')
    brokers[2]!.kill()
    await sluice.publish('orders', 'without the newest broker')
    brokers[2]!.start()
    await starting

    expect(await consume(cluster, 'orders')).toEqual([
      'order 0',
      'order 1',
      'order 2',
      'without the newest broker',
    ])
    expect([4, 5, 6].map((count) => numbered(count))).toContainEqual(await consume(cluster, 'busy'))
    expect(await consume(cluster, 'recreated')).toEqual(['m2'])
    for (const i of [0, 1, 2]) expect(await consume(cluster, `created-${i}`)).toEqual(['first'])
    expect(await workUntil('delayed 2')).toEqual(['waiting', 'delayed 0', 'delayed 1', 'delayed 2'])
    for (const { voters } of (await viewOf(brokerOf(cluster, 1))).groups) expect(voters).toHaveLength(3)
  },
)

test('partitions of five brokers continue from their best log, also if all their replicas were rolled back', async () => {
  const brokers = await start(5)
  const partitions = [1, 2, 3, 4, 5]
  const publishToEach = async (topic: string, text: string): Promise<void> => {
    for (const partition of partitions) await sluice.publish(topic, `${partition} ${text}`, { partition })
  }
  await sluice.createTopic('orders', { partitions: 5 })
  const places = (await viewOf(brokerOf(cluster, 1))).partitions
  await revert(brokers, async (i) => {
    await publishToEach('orders', `before ${i + 1}`)
    if (i === 4) await sluice.createTopic('late', { partitions: 5 })
  })
  const starting = cluster.up()

  expect(await recover(brokers)).toMatch(/late\.\d: needs another plan/)
  await recover(brokers)
  await starting

  const expected = places.flatMap(({ replicas }, i) =>
    brokers.filter(({ id }) => id <= Math.max(...replicas)).map(({ id }) => `${i + 1} before ${id}`),
  )
  expect((await consume(cluster, 'orders')).sort()).toEqual(expected)
  await publishToEach('late', 'new')
})

test('no plan joins brokers that have continued from older snapshots with one that has other entries', async () => {
  const brokers = await start(3)
  const older = brokers.slice(0, 2)
  await sluice.publish('orders', 'shared')
  const snapshots = older.map((broker) => broker.snapshot())
  await revert(brokers.slice(2), () => sluice.publish('orders', 'only in the newest'))
  older.forEach((broker, i) => broker.rollBack(snapshots[i]!))
  for (const broker of older) broker.start()
  await delay(APART_MS * 3)
  brokers[2]!.start()
  await delay(APART_MS * 2)

  const { code, output } = await plan(brokers)
  expect(output).toMatch(/have committed different entries/)
  expect(code).toBe(1)

  for (const broker of older) broker.kill()
  expect(await recover(brokers.slice(2))).toContain('orders.1: offsets 0 to 1 are kept')
})
