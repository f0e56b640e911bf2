import { afterEach, expect, test } from '@jest/globals'
import { FEATURES } from '@sluice/metadata'
import { until } from '../../src/index.js'
import { Api } from '../../src/harness/api.js'
import { currentBuild, releasedBuild, RELEASES } from '../../src/harness/mixed/build.js'
import { fingerprint } from '../../src/harness/mixed/fingerprint.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'
import { MixedLoad } from '../../src/workload/mixed-load.js'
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

const PREVIOUS = RELEASES.at(-1)!
const OLD_LEVEL = PREVIOUS.featureLevel
const NEW_LEVEL = FEATURES.max

let cluster: MixedCluster | undefined
let load: MixedLoad | undefined

afterEach(async () => {
  await load?.abort()
  await cluster?.destroy()
  load = undefined
  cluster = undefined
})

test('a rolling upgrade under load, with one downgrade, loses, duplicates and reorders nothing', async () => {
  const [previous, current] = [releasedBuild(PREVIOUS.version), currentBuild()]
  expect(previous.version).not.toBe(current.version)
  const running = await MixedCluster.start(previous, POSTGRES_URL)
  cluster = running
  const { api } = running
  const [writeManagerA, writeManagerB] = running.writeManagers
  const [readManagerA, readManagerB] = running.readManagers

  // Only the previous version runs.
  await api.must('POST', '/topics', { name: TOPIC, partitions: PARTITIONS })
  const busy = await MixedLoad.start(api, TOPIC)
  load = busy
  const producer_id = await api.registerProducer('once')
  const once = { producer_id, topic_name: 'once', message: 'once', message_id: 'the only one' }
  const first = await api.must('POST', '/producer/produce', once)
  await movesOn(busy, await ledBy(running, busy, previous))

  // Upgrade half of the managers, the load balancer and one broker.
  for (const process of [writeManagerA!, readManagerA!, running.loadBalancer])
    await running.replace(process, current)
  await movesOn(busy, await ledBy(running, busy, previous))
  await running.replace(running.broker(1), current)
  await movesOn(busy, await ledBy(running, busy, previous, current))
  await everyRequest(running, 'one-of-three')
  expect(await api.must('POST', '/producer/produce', once)).toMatchObject({
    offset: first['offset'],
    duplicate: true,
  })

  // Most brokers are upgraded. Features of the new level are rejected while one broker lacks it.
  await running.replace(running.broker(2), current)
  await movesOn(busy, await ledBy(running, busy, previous, current))
  await everyRequest(running, 'two-of-three')
  const early = await api.raw('PATCH', '/settings', JSON.stringify({ feature_level: NEW_LEVEL }))
  expect(early.body).toMatchObject({ code: 'UNSUPPORTED_VERSION', field: 'feature_level', outcome: 'no' })
  expect(early.body['message']).toContain('broker 3')
  await movesOn(busy, await ledBy(running, busy, previous, current))

  // Downgrade one broker, on a log and a database that the new version wrote, and let it lead.
  await running.replace(running.broker(2), previous)
  await movesOn(busy, await ledBy(running, busy, previous, current))
  await everyRequest(running, 'one-went-back')
  const migrations = await running.query<{ name: string }>(2, 'SELECT name FROM kysely_migration')
  expect(migrations.map(({ name }) => name)).toContain('0019_fenced_keys')
  expect(await incompleteTables(running, 2)).toEqual([])

  // Every broker is upgraded. The older managers prevent the raise, also if one of them receives the request.
  for (const id of [2, 3]) await running.replace(running.broker(id), current)
  await movesOn(busy, await ledBy(running, busy, current))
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
  await movesOn(busy, await ledBy(running, busy, current))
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
  await movesOn(busy, await ledBy(running, busy, current))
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
  await movesOn(busy, await ledBy(running, busy, current))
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
  await movesOn(busy, await ledBy(running, busy, current))

  await until(
    () => busy.acknowledged > 1000,
    60_000,
    () => `only ${busy.acknowledged} messages were acknowledged`,
  )
  expect(await busy.finish()).toEqual([])
  expect(busy.delivered).toEqual([busy.acknowledged, busy.acknowledged])
  await allInDatabases(running, busy)
}, 400_000)
