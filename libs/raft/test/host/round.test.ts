import { expect, test } from '@jest/globals'
import { HostCluster, idOf } from './cluster.js'

async function deferringCluster({ appliesInBulk = true } = {}): Promise<HostCluster> {
  const hosts = new HostCluster()
  for (const id of [1, 2, 3]) hosts.start(id, { defersCommits: true, appliesInBulk })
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

test('with only defersCommits, a follower applies an entry with the next append', async () => {
  const hosts = await deferringCluster({ appliesInBulk: false })
  for (const text of ['a', 'b', 'c']) await hosts.propose(1, text)
  expect(hosts.texts(2)).toEqual(['a', 'b'])
})

test('a follower applies in bulk on its next tick', async () => {
  const hosts = await deferringCluster()
  for (const text of ['a', 'b', 'c']) await hosts.propose(1, text)
  expect(hosts.texts(2)).toEqual([])
  await hosts.tick()
  expect(hosts.texts(2)).toEqual(['a', 'b'])
})

test.each([
  { count: 16, text: 'a' },
  { count: 3, text: 'a'.repeat(20_000) },
])('a follower applies without a tick once $count entries have reached a bound', async ({ count, text }) => {
  const hosts = await deferringCluster()
  for (let i = 0; i < count; i++) await hosts.propose(1, text)
  expect(hosts.texts(2)).toHaveLength(0)
  await hosts.propose(1, text)
  expect(hosts.texts(2)).toHaveLength(count)
})

test('neither a read nor a new leader waits for a tick', async () => {
  const hosts = await deferringCluster()
  for (const text of ['a', 'b']) await hosts.propose(1, text)
  const read: string[] = []
  hosts.group(2).readIndex(() => read.push(...hosts.texts(2)))
  await hosts.settle()
  expect(read).toEqual(['a', 'b'])
  await hosts.propose(1, 'c')
  hosts.group(1).transferLeadership(idOf(3))
  await hosts.settle()
  expect(hosts.texts(3)).toEqual(['a', 'b', 'c'])
})

test('a transport that takes parts gets a large entry without a copy', async () => {
  const hosts = new HostCluster()
  const sent: Uint8Array[] = []
  for (const id of [1, 2, 3]) hosts.start(id, { sendParts: (_peer, parts) => sent.push(...parts) > 0 })
  const leader = await hosts.elect(1)
  const command = new Uint8Array(20_000)
  leader.propose([command])
  await hosts.settle()
  expect(sent.filter((part) => part === command)).toHaveLength(2)
})
