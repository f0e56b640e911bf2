import { afterEach, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { currentBuild, releasedBuild } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'
import { POSTGRES_URL } from './mixed-checks.js'

let cluster: MixedCluster
let sluice: Sluice

afterEach(async () => {
  await sluice.close()
  await cluster.destroy()
})

test('a group setting that a metadata leader of 0.7.0 would drop is rejected', async () => {
  cluster = await MixedCluster.start(releasedBuild('0.7.0'), POSTGRES_URL, 1)
  for (const manager of [...cluster.writeManagers, ...cluster.readManagers, cluster.loadBalancer])
    await cluster.replace(manager, currentBuild())
  sluice = new Sluice(`http://127.0.0.1:${cluster.loadBalancer.plan.port}`)
  const queue = sluice.queue('codes')
  const rejection = { code: 'UNSUPPORTED_VERSION' }
  await expect(queue.create({ expiredRetentionMs: 1000 })).rejects.toMatchObject(rejection)
  await queue.create({ maxDeliveries: 3 })
  await expect(queue.create({ maxDeliveries: 4, expiredRetentionMs: 1000 })).rejects.toMatchObject(rejection)
  const altered = sluice.request('PATCH', '/groups/workers', { expired_retention_ms: 1000 })
  await expect(altered).rejects.toMatchObject(rejection)
  expect(await sluice.request('GET', '/topics/codes/groups/workers')).toMatchObject({
    settings: { deliveries_max: 3 },
  })
}, 240_000)
