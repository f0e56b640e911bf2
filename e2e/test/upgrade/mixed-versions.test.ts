import { afterAll, expect, test } from '@jest/globals'
import { Closers } from '@sluice/foundation'
import { FEATURES } from '@sluice/metadata'
import { until } from '../../src/index.js'
import { Api } from '../../src/harness/api.js'
import { type Build, currentBuild, LAST_RELEASE, releasedBuild } from '../../src/harness/mixed/build.js'
import { fingerprint } from '../../src/harness/mixed/fingerprint.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'
import { MixedLoad } from '../../src/workload/mixed-load.js'
import { ROOT } from '../packaging/documented-code.js'
import { Applications } from './applications.js'
import {
  allInDatabases,
  everyRequest,
  incompleteTables,
  ledBy,
  movesOn,
  PARTITIONS,
  POSTGRES_URL,
  TOPIC,
} from './mixed-checks.js'

const OLD_LEVEL = LAST_RELEASE.featureLevel
const NEW_LEVEL = FEATURES.max

const closers = new Closers()
afterAll(() => closers.closeAll())

test('a rolling upgrade and its rollback lose, duplicate and reorder nothing, under the load of programs of both versions', async () => {
  const [previous, current] = [releasedBuild(LAST_RELEASE.version), currentBuild()]
  expect(previous.version).not.toBe(current.version)
  const running = await MixedCluster.start(previous, POSTGRES_URL)
  closers.add('cluster', () => running.destroy())
  const { api } = running
  const [writeManagerA, writeManagerB] = running.writeManagers
  const [readManagerA, readManagerB] = running.readManagers

  // The cluster runs only the previous version.
  await api.must('POST', '/topics', { name: TOPIC, partitions: PARTITIONS })
  const busy = await MixedLoad.start(api, TOPIC)
  closers.add('load', () => busy.abort())
  const applications = new Applications(`http://127.0.0.1:${running.loadBalancer.plan.port}`, closers)
  applications.start(previous.root, 'old')
  applications.start(ROOT, 'new')
  const expectProgress = async (...leaders: readonly Build[]): Promise<void> => {
    await Promise.all([movesOn(busy, await ledBy(running, busy, ...leaders)), applications.expectProgress()])
  }
  const producer_id = await api.registerProducer('once')
  const once = { producer_id, topic_name: 'once', message: 'once', message_id: 'the only one' }
  const first = await api.must('POST', '/producer/produce', once)
  await expectProgress(previous)

  // Upgrade half of the managers, the load balancer and one broker.
  for (const process of [writeManagerA!, readManagerA!, running.loadBalancer])
    await running.replace(process, current)
  await expectProgress(previous)
  await running.replace(running.broker(1), current)
  await expectProgress(previous, current)
  await everyRequest(running, 'one-of-three')
  expect(await api.must('POST', '/producer/produce', once)).toMatchObject({
    offset: first['offset'],
    duplicate: true,
  })

  // Most brokers are upgraded. Features of the new level are rejected while one broker lacks it.
  await running.replace(running.broker(2), current)
  await expectProgress(previous, current)
  await everyRequest(running, 'two-of-three')
  const early = await api.raw('PATCH', '/settings', JSON.stringify({ feature_level: NEW_LEVEL }))
  expect(early.body).toMatchObject({ code: 'UNSUPPORTED_VERSION', field: 'feature_level', outcome: 'no' })
  expect(early.body['message']).toContain('broker 3')
  await expectProgress(previous, current)

  // Every broker is upgraded. The older managers prevent the raise, also if one of them receives the request.
  await running.replace(running.broker(3), current)
  await expectProgress(current)
  for (const { plan } of running.writeManagers) {
    const direct = new Api(plan.port)
    const { body } = await direct.raw('PATCH', '/settings', JSON.stringify({ feature_level: NEW_LEVEL }))
    direct.close()
    expect(body).toMatchObject({ code: 'UNSUPPORTED_VERSION', field: 'feature_level', outcome: 'no' })
    expect(String(body['message']).match(/manager ".+?" on \S+ runs version [\d.]+/g)).toEqual(
      [readManagerB!, writeManagerB!].map(
        ({ plan }) => `manager "${plan.name}" on 127.0.0.1 runs version ${previous.version}`,
      ),
    )
  }

  // Upgrade everything, but keep the feature level.
  for (const process of [writeManagerB!, readManagerB!]) await running.replace(process, current)
  await expectProgress(current)
  expect((await api.get('/settings')).body['feature_level']).toBe(OLD_LEVEL)

  // Roll everything back, on logs and databases that the new version wrote.
  await running.replace(running.broker(3), previous)
  await expectProgress(previous, current)
  for (const process of running.processes().filter(({ build }) => build?.version !== previous.version))
    await running.replace(process, previous)
  await expectProgress(previous)
  await everyRequest(running, 'rolled-back')
  for (const id of [1, 2, 3]) expect(await incompleteTables(running, id)).toEqual([])

  // Upgrade again, this time the brokers first.
  for (const broker of running.brokers) await running.replace(broker, current)
  await expectProgress(current)
  await everyRequest(running, 'brokers-first')
  for (const process of [...running.writeManagers, ...running.readManagers, running.loadBalancer])
    await running.replace(process, current)
  await expectProgress(current)
  expect((await api.get('/settings')).body['feature_level']).toBe(OLD_LEVEL)

  // Raise the feature level.
  const raised = await api.raw('PATCH', '/settings', JSON.stringify({ feature_level: NEW_LEVEL }))
  expect(raised.body).toMatchObject({ status: 'success', feature_level: NEW_LEVEL })
  await until(
    async () => {
      const levels = await Promise.all(
        [1, 2, 3].map(async (id) => (await running.statusOf(id))['featureLevel']),
      )
      return levels.every((level) => level === NEW_LEVEL)
    },
    60_000,
    () => 'not every broker has noted the level',
  )
  await expectProgress(current)
  await everyRequest(running, 'raised')
  expect(await api.must('POST', '/producer/produce', once)).toMatchObject({
    offset: first['offset'],
    duplicate: true,
  })

  // A manager that returns with the previous version serves nothing.
  await readManagerB!.stop()
  readManagerB!.launch(previous)
  await until(
    () => readManagerB!.output.includes(`upgrade it to version ${current.version} or later`),
    60_000,
    () => readManagerB!.output,
  )
  expect((await fetch(`http://127.0.0.1:${readManagerB!.plan.port}/health/ready`)).status).toBe(503)
  await expectProgress(current)
  await running.replace(readManagerB!, current)

  // A downgrade is now impossible: the old version is rejected before it changes anything.
  await running.broker(3).stop()
  const state = async (): Promise<unknown> => ({
    files: fingerprint(running.directoryOf(3)),
    tables: await running.query(3, 'SELECT * FROM partition_state ORDER BY 1'),
    migrations: await running.query(3, 'SELECT name FROM kysely_migration ORDER BY 1'),
  })
  const before = await state()
  expect(await running.broker(3).runToEnd(previous)).toBe(1)
  for (const text of [
    'UNSUPPORTED_VERSION',
    `at feature level ${NEW_LEVEL} (recorded by version ${current.version})`,
    `version ${previous.version} supports levels 2 to ${OLD_LEVEL}`,
    `start version ${current.version} or a later one`,
    'nothing was changed',
  ])
    expect(running.broker(3).output).toContain(text)
  expect(await state()).toEqual(before)
  await running.broker(3).start(current)
  await expectProgress(current)

  for (const name of ['old', 'new']) await applications.expectCleanStop(name)
  await applications.expectEachJobRanOnce()
  await until(
    () => busy.acknowledged > 1000,
    60_000,
    () => `only ${busy.acknowledged} messages were acknowledged`,
  )
  expect(await busy.finish()).toEqual([])
  expect(busy.delivered).toEqual([busy.acknowledged, busy.acknowledged])
  await allInDatabases(running, busy)
}, 600_000)
