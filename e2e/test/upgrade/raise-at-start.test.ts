import { readFileSync } from 'node:fs'
import path from 'node:path'
import { afterEach, expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { FEATURES } from '@sluice/metadata'
import { Api, type Reply } from '../../src/harness/api.js'
import { sluice } from '../../src/harness/command.js'
import { type Build, currentBuild, releasedBuild } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'
import { MixedLoad } from '../../src/workload/mixed-load.js'
import { runsJob } from './client-versions.js'
import { ledBy, movesOn, PARTITIONS, POSTGRES_URL, TOPIC } from './mixed-checks.js'
import { expectWhole, killAll, levelOf, storedCount } from './raise-checks.js'

const WAIT_MS = 60_000

let cluster: MixedCluster
let busy: MixedLoad
let old: Build

afterEach(async () => {
  await busy.abort()
  await cluster.destroy()
})

/** Starts version 0.9.0, at feature level 10, under load. */
async function startOld(): Promise<void> {
  old = releasedBuild('0.9.0')
  cluster = await MixedCluster.start(old, POSTGRES_URL, 1)
  await cluster.api.must('POST', '/topics', { name: TOPIC, partitions: PARTITIONS })
  busy = await MixedLoad.start(cluster.api, TOPIC)
  await movesOn(busy, await ledBy(cluster, busy, old))
}

function readinessOf(brokerId: number): Promise<Reply> {
  const api = new Api(cluster.broker(brokerId).plan.port)
  return api.get('/health/ready').finally(() => api.close())
}

function isHeldBecause(brokerId: number, reason: string): Promise<void> {
  return eventually(async () => {
    const { status, body } = await readinessOf(brokerId)
    expect([status, JSON.stringify(body)]).toEqual([503, expect.stringContaining(reason)])
  }, WAIT_MS)
}

async function partitionsOf(brokerId: number) {
  const { partitions } = await cluster.statusOf(brokerId)
  return partitions as { name: string; role: string; end: number; applied: number; commit: number }[]
}

test('a new broker does not start beside an older version at an old level, and changes nothing', async () => {
  await startOld()
  const broker = cluster.broker(1)
  const stored = async () => [
    readFileSync(path.join(cluster.directoryOf(1), 'node.json'), 'utf8'),
    await cluster.query(
      1,
      `SELECT table_name, column_name FROM information_schema.columns WHERE table_schema = 'public' ORDER BY 1, 2`,
    ),
  ]
  // Version 0.10.0 stays at level 10 until an operator raises it.
  for (const build of [old, releasedBuild('0.10.0')]) {
    if (build !== old) for (const one of cluster.processes()) await cluster.replace(one, build)
    await broker.stop()
    const before = await stored()
    expect(await broker.runToEnd(currentBuild())).toBe(1)
    expect(broker.output).toContain(`runs version ${build.version} at feature level 10`)
    expect(broker.output).toContain('stop every broker')
    expect(await stored()).toEqual(before)
    await broker.start(build)
  }

  // This broker is down during the raise to 11, so it has saved level 10, and must not raise its cluster any further.
  await broker.stop()
  await cluster.api.must('PATCH', '/settings', { feature_level: 11 })
  await broker.start(currentBuild())
  for (const one of cluster.processes()) if (one !== broker) await cluster.replace(one, currentBuild())
  expect(await levelOf(cluster)).toBe(11)
  await expectWhole(cluster, busy)
}, 300_000)

test('a held cluster writes nothing, is raised without an absent broker, and never replicates with an old one', async () => {
  await startOld()
  await cluster.api.must('POST', '/topics', { name: 'later', partitions: 1 })
  const producer_id = await cluster.api.registerProducer('later')
  const dueAt = Date.now() + 3000
  await cluster.api.must('POST', '/producer/produce', {
    producer_id,
    topic: 'later',
    message: 'due',
    deliver_at: dueAt,
  })
  await killAll(cluster)
  const acknowledged = busy.acknowledged
  const started = cluster.up(
    currentBuild(),
    cluster.processes().filter((one) => one !== cluster.broker(3)),
  )
  await isHeldBecause(1, 'is waiting for brokers [3]')

  // A running broker of an old version extends the hold beyond the wait for absent ones.
  cluster.broker(3).launch(old)
  await isHeldBecause(1, 'broker 3 runs version 0.9.0: stop that broker, or upgrade it')
  const heldUntil = Math.max(Date.now() + 12_000, dueAt + 3000)
  let hasLeaders = false
  await eventually(async () => {
    const partitions = (await Promise.all([1, 2].map(partitionsOf))).flat()
    const later = partitions.filter(({ name }) => name.startsWith('later'))
    hasLeaders = later.filter(({ role }) => role === 'leader').length === 2
    expect(Date.now()).toBeGreaterThan(heldUntil)
  }, WAIT_MS)
  expect(hasLeaders).toBe(true)
  expect((await partitionsOf(1)).find(({ name }) => name === 'later.1')).toMatchObject({ end: 0 })
  expect(busy.acknowledged).toBe(acknowledged)
  await isHeldBecause(2, 'from feature level 10')

  await cluster.broker(3).stop()
  await started
  expect(await levelOf(cluster)).toBe(FEATURES.max)
  await eventually(async () => {
    const { messages } = await cluster.api.must('GET', '/topics/later/messages')
    expect(messages).toMatchObject([{ message: 'due' }])
  }, WAIT_MS)

  cluster.broker(3).launch(old)
  await eventually(() => expect(cluster.broker(3).output).toContain('cannot be in one cluster'), WAIT_MS)
  await movesOn(busy, await ledBy(cluster, busy, currentBuild()))
  expect(await storedCount(cluster, 3)).toBeLessThanOrEqual(acknowledged + 12)
  expect((await readinessOf(3)).status).toBe(503)
  await cluster.replace(cluster.broker(3), currentBuild())
  await expectWhole(cluster, busy)
}, 300_000)

test('one broker of three is raised after a forced recovery', async () => {
  await startOld()
  await busy.abort()
  await eventually(
    async () => expect(await storedCount(cluster, 1)).toBeGreaterThanOrEqual(busy.acknowledged),
    WAIT_MS,
  )
  await killAll(cluster)
  const broker = cluster.broker(1)
  broker.launch(currentBuild(), { BROKER_RECOVERY_QUIET_MS: '3000' })
  const plan = path.join(cluster.dataDirectory, 'plan.json')
  const recover = (...args: string[]) => sluice(['recover', ...args], cluster.dataDirectory)
  await eventually(async () => {
    const { output } = await recover('plan', '--broker', `127.0.0.1:${broker.plan.port}`, '--out', plan)
    const planId = /--confirm (\w+)/.exec(output)?.[1] ?? output
    const applied = await recover('apply', '--plan', plan, '--confirm', planId, '--operator', 'on-call')
    expect(applied).toMatchObject({ code: 0 })
  }, WAIT_MS)

  await cluster.up(currentBuild(), [...cluster.writeManagers, ...cluster.readManagers, cluster.loadBalancer])
  expect(await levelOf(cluster)).toBe(FEATURES.max)
  expect(await storedCount(cluster, 1)).toBeGreaterThanOrEqual(busy.acknowledged)
  await runsJob(cluster, 'after-recovery')
}, 300_000)
