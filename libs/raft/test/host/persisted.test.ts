import { expect, test } from '@jest/globals'
import { invariant } from '@sluice/foundation'
import type { LogIndex } from '../../src/core/types.js'
import { VolatileStore } from '../../src/storage/volatile-store.js'
import { bytesOf, GROUP, HostCluster } from './cluster.js'

/** A disk whose writes the test completes. */
class SlowDisk {
  isSlow = false
  readonly store = new VolatileStore((run) => (this.isSlow ? this.#writes.push(run) : queueMicrotask(run)))
  readonly #writes: (() => void)[] = []

  finish(): void {
    this.isSlow = false
    for (const run of this.#writes.splice(0)) run()
  }
}

async function clusterWith(disk: SlowDisk): Promise<HostCluster> {
  const hosts = new HostCluster({ heartbeatTicks: 1, quiesceTicks: 0 })
  for (const id of [1, 2, 3]) hosts.start(id, id === 1 ? { store: disk.store } : {})
  await hosts.elect(1)
  return hosts
}

function propose(hosts: HostCluster, text: string): LogIndex {
  const outcome = hosts.group(1).propose([bytesOf(text)])
  invariant(outcome.kind === 'accepted', `the proposal is accepted, not ${outcome.kind}`)
  return outcome.firstIndex
}

test('a leader reports an entry on its own disk, even if no follower has it', async () => {
  const disk = new SlowDisk()
  const hosts = await clusterWith(disk)
  hosts.isolate(1)
  disk.isSlow = true
  const persisted: string[] = []
  for (const text of ['a', 'b']) hosts.group(1).onPersisted(propose(hosts, text), () => persisted.push(text))
  await hosts.settle()
  expect(persisted).toEqual([])
  disk.finish()
  await hosts.settle()
  expect(persisted).toEqual(['a', 'b'])
  expect(hosts.texts(1)).toEqual([])
})

test('an entry that is committed before the leader has it on disk is still waited for', async () => {
  const disk = new SlowDisk()
  const hosts = await clusterWith(disk)
  disk.isSlow = true
  const persisted: string[] = []
  const index = propose(hosts, 'a')
  hosts.group(1).onPersisted(index, () => persisted.push('a'))
  await hosts.settle()
  expect(hosts.group(1).commit).toBe(index)
  expect(persisted).toEqual([])
  disk.finish()
  expect(persisted).toEqual(['a'])
  hosts.group(1).onPersisted(index, () => persisted.push('again'))
  expect(persisted).toEqual(['a', 'again'])
})

test('only entries that are on disk are evicted from memory', async () => {
  const disk = new SlowDisk()
  const hosts = await clusterWith(disk)
  const evicted: number[] = []
  hosts.group(1).log.evictTo = (index) => evicted.push(index)
  disk.isSlow = true
  const index = propose(hosts, 'a')
  await hosts.settle()
  hosts.group(1).evictTo(index)
  disk.finish()
  hosts.group(1).evictTo(index)
  expect(evicted).toEqual([index - 1, index])
})

test('a leader that is deposed before its write completes never reports it', async () => {
  const disk = new SlowDisk()
  const hosts = await clusterWith(disk)
  hosts.isolate(1)
  disk.isSlow = true
  const persisted: string[] = []
  hosts.group(1).onPersisted(propose(hosts, 'lost'), () => persisted.push('lost'))
  await hosts.settle()
  await hosts.tick(25)
  await hosts.elect(2)
  await hosts.propose(2, 'kept')
  hosts.heal()
  await hosts.tick(5)
  disk.finish()
  await hosts.tick(5)
  expect(hosts.texts(1)).toEqual(['kept'])
  expect(persisted).toEqual([])
})

test('a closed or non-leading group never reports a write', async () => {
  const disk = new SlowDisk()
  const hosts = await clusterWith(disk)
  disk.isSlow = true
  const persisted: string[] = []
  const group = hosts.group(1)
  const index = propose(hosts, 'a')
  group.onPersisted(index, () => persisted.push('a'))
  hosts.group(2).onPersisted(index, () => persisted.push('follower'))
  await hosts.settle()
  hosts.node(1).host.closeGroup(GROUP)
  disk.finish()
  await hosts.settle()
  expect(persisted).toEqual([])
})
