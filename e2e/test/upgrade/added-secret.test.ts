import { afterAll, expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { type Build, currentBuild, releasedBuild } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'
import type { MixedProcess } from '../../src/harness/mixed/mixed-process.js'

const SECRET = 'the-secret-that-the-upgrade-adds'
const LIMIT_MS = 60_000

let cluster: MixedCluster

afterAll(() => cluster.destroy())

test('a cluster without a secret gets one in its rolling upgrade, and can be rolled back with it', async () => {
  const [released, current] = [releasedBuild('0.10.0'), currentBuild()]
  cluster = await MixedCluster.start(released, process.env['SLUICE_TEST_POSTGRES_URL'] ?? '', 1)
  const { api, brokers, writeManagers, readManagers, loadBalancer } = cluster
  const managers = [...writeManagers, ...readManagers]
  let count = 0
  const replace = async (
    processes: readonly MixedProcess[],
    build: Build,
    secrets: string,
  ): Promise<void> => {
    for (const one of processes) {
      await cluster.replace(one, build, { SLUICE_CLUSTER_SECRET: secrets })
      const message = `message-${++count}`
      await eventually(async () => {
        await api.must('POST', '/topics/orders/messages', { message })
        await api.must('GET', '/topics')
        expect(JSON.stringify(await api.must('GET', '/topics/orders/messages'))).toContain(message)
      }, LIMIT_MS)
    }
  }

  await replace([...managers, loadBalancer, ...brokers], current, `${SECRET},none`)
  await replace([...managers, ...brokers], current, SECRET)
  await replace([loadBalancer, brokers[0]!], released, SECRET)
  await replace([loadBalancer, brokers[0]!], current, SECRET)

  await eventually(() => api.must('PATCH', '/settings', { feature_level: 12 }), LIMIT_MS)
  await api.must('GET', '/topics/orders/messages')
  for (const { plan } of [...managers, ...brokers])
    await eventually(async () =>
      expect((await fetch(`http://127.0.0.1:${plan.port}/topics`)).status).toBe(401),
    )
}, 600_000)
