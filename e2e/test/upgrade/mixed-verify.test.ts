import { afterEach, expect, test } from '@jest/globals'
import { BUILD_VERSION } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { sluice } from '../../src/harness/command.js'
import { currentBuild, releasedBuild } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'
import { POSTGRES_URL } from './mixed-checks.js'

let cluster: MixedCluster

afterEach(() => cluster.destroy())

test('in a mixed cluster, verify names the older broker and its version, whichever broker leads', async () => {
  cluster = await MixedCluster.start(releasedBuild('0.8.0'), POSTGRES_URL, 1)
  await cluster.api.must('POST', '/topics', { topic_name: 'orders', partitions: 3 })
  await cluster.replace(cluster.brokers[1]!, currentBuild())
  const addresses = cluster.brokers.map(({ plan }) => `127.0.0.1:${plan.port}`)
  const conflict = `0.8.0, which cannot compare state with ${BUILD_VERSION}`
  await eventually(async () => {
    const { output } = await sluice(['verify', '--broker', ...addresses], cluster.dataDirectory)
    expect(output).toContain(`broker 2: its leader, broker 1, runs version ${conflict}`)
    expect(output).toContain(`broker 1: it runs version ${conflict}`)
    expect(output).not.toContain('its version')
  }, 120_000)
}, 240_000)
