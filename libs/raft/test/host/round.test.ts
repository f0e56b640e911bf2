import { expect, test } from '@jest/globals'
import { HostCluster } from './cluster.js'

async function deferringCluster(): Promise<HostCluster> {
  const hosts = new HostCluster()
  for (const id of [1, 2, 3]) hosts.start(id, { defersCommits: true })
  await hosts.elect(1)
  await hosts.tick(3)
  return hosts
}

test('a round takes two turns on the leader, and one on each follower', async () => {
  const hosts = await deferringCluster()
  hosts.turns = []
  await hosts.propose(1, 'a')
  expect(hosts.texts(1)).toEqual(['a'])
  expect(hosts.turns).toEqual([1, 2, 3, 1])
})
