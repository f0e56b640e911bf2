import { expect, test } from '@jest/globals'
import { bytesOf, HostCluster, idOf } from './cluster.js'

async function clusterThatWaits(defersWrite = false): Promise<HostCluster> {
  const hosts = new HostCluster({ heartbeatTicks: 1, quiesceTicks: 10 })
  for (const id of [1, 2, 3]) hosts.start(id)
  await hosts.elect(1)
  for (const text of ['a', 'b']) {
    expect(hosts.group(1).propose([bytesOf(text)], { mayWait: true, defersWrite })).toMatchObject({
      kind: 'accepted',
    })
    await hosts.settle()
  }
  return hosts
}

test('deferred entries are only in the leader’s log', async () => {
  const hosts = await clusterThatWaits()
  expect(hosts.group(1).log.lastIndex).toBe(hosts.group(2).log.lastIndex + 2)
  expect(hosts.texts(1)).toEqual([])
})

test.each<[string, (hosts: HostCluster) => unknown]>([
  ['when they are asked for', (hosts) => hosts.group(1).replicate()],
  ['with the next tick', (hosts) => hosts.tick()],
  ['before a leader hands over', (hosts) => hosts.group(1).transferLeadership(idOf(2))],
  ['with the next read', (hosts) => hosts.group(1).readIndex(() => undefined)],
  [
    'with a change of the members',
    (hosts) => hosts.group(1).changeConfiguration({ voters: [1, 2].map(idOf) }),
  ],
])('deferred entries are sent %s', async (_, act) => {
  const hosts = await clusterThatWaits()
  await act(hosts)
  await hosts.settle()
  await hosts.tick(3)
  for (const id of [1, 2]) expect(hosts.texts(id)).toEqual(['a', 'b'])
})

test('an urgent entry is sent with the deferred ones, in one append', async () => {
  const hosts = await clusterThatWaits()
  await hosts.propose(1, 'c')
  expect(hosts.texts(1)).toEqual(['a', 'b', 'c'])
})

test('a new leader lacks the deferred entries that were never sent', async () => {
  const hosts = await clusterThatWaits()
  hosts.isolate(1)
  await hosts.tick(25)
  await hosts.elect(2)
  await hosts.propose(2, 'other')
  hosts.heal()
  await hosts.tick(5)
  for (const id of [1, 2, 3]) expect(hosts.texts(id)).toEqual(['other'])
  expect(hosts.failures).toEqual([])
})

test('a deferred write outlasts one tick, but not two', async () => {
  const hosts = await clusterThatWaits(true)
  await hosts.tick()
  expect(hosts.group(1).log.lastIndex).toBe(hosts.group(1).commit)
  expect(hosts.texts(1)).toEqual([])
  await hosts.tick()
  expect(hosts.texts(1)).toEqual(['a', 'b'])
})

test.each<[string, (hosts: HostCluster) => unknown]>([
  ['replicate()', (hosts) => hosts.group(1).replicate()],
  ['a leadership transfer', (hosts) => hosts.group(1).transferLeadership(idOf(2))],
  ['a read', (hosts) => hosts.group(1).readIndex(() => undefined)],
  ['an urgent entry', (hosts) => hosts.propose(1, 'c')],
])('%s commits a deferred write without a tick', async (_, act) => {
  const hosts = await clusterThatWaits(true)
  await act(hosts)
  await hosts.settle()
  expect(hosts.texts(1).slice(0, 2)).toEqual(['a', 'b'])
})

test.each([
  [false, true],
  [true, false],
])('a deferred write does not delay the write of another entry (%s, %s)', async (...flags) => {
  const hosts = await clusterThatWaits()
  const group = hosts.group(1)
  const before = group.log.lastIndex
  for (const defersWrite of flags) group.propose([bytesOf('c')], { mayWait: true, defersWrite })
  await hosts.settle()
  expect(group.log.lastIndex).toBe(before + 2)
})
