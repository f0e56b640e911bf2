import { beforeEach, describe, expect, test } from '@jest/globals'
import type { RaftGroupId } from '../../src/core/types.js'
import type { NodeMark } from '../../src/host/node-mark.js'
import type { Rollback } from '../../src/host/rollback-watch.js'
import { VolatileStore } from '../../src/storage/volatile-store.js'
import { HostCluster, idOf, TextMachine } from './cluster.js'

/** A node's durable state. A test advances `position` itself. */
interface Disk {
  readonly store: VolatileStore
  epoch: number
  position: number
  marks: readonly NodeMark[]
}

let hosts: HostCluster
let disks: Map<number, Disk>
let detected: (Rollback & { readonly node: number })[]
let saving: Promise<undefined>
let startCount: number

const emptyDisk = (): Disk => ({ store: new VolatileStore(), epoch: 0, position: 0, marks: [] })
const disk = (id: number): Disk => disks.get(id)!
const detectedBy = (): number[] => detected.map(({ node }) => node)

function restart(id: number, given = disk(id)): void {
  hosts.stop(id)
  disks.set(id, given)
  const { host } = hosts.start(id, {
    store: given.store,
    seed: ++startCount,
    epoch: ++given.epoch,
    rollbacks: {
      uuid: new Uint8Array(16).fill(id),
      position: () => given.position,
      marks: { saved: given.marks, save: (marks) => void (given.marks = marks) },
      onDetected: async (rollback) => {
        detected.push({ node: id, ...rollback })
        await saving
        given.epoch = rollback.epoch
      },
    },
  })
  host.start()
}

beforeEach(async () => {
  hosts = new HostCluster()
  disks = new Map()
  detected = []
  saving = Promise.resolve(undefined)
  startCount = 0
  for (const id of [1, 2, 3]) restart(id, emptyDisk())
  await hosts.elect(1)
  await hosts.propose(1, 'a')
  disk(3).position = 10
  await hosts.tick(30)
})

describe('a node that was rolled back', () => {
  test.each([
    ['an epoch that it has used', { epoch: 0 }],
    ['a later epoch with an earlier log', { epoch: 1, position: 9 }],
  ])(
    'does not help to elect a restarted node that lacks an entry, when it resumes from %s',
    async (_, stale) => {
      hosts.stop(2)
      await hosts.propose(1, 'b')
      hosts.stop(1)
      restart(2)
      restart(3, { ...emptyDisk(), ...stale })
      await hosts.elect(2)
      await hosts.tick(60)
      expect([hosts.leaders, detectedBy()]).toEqual([[], [3]])

      restart(1)
      await hosts.tick(60)
      expect([1, 2, 3].map((id) => hosts.texts(id).join())).toEqual(['a,b', 'a,b', 'a,b'])
      expect([hosts.group(3).isRecovering, detectedBy(), hosts.failures]).toEqual([false, [3], []])
    },
  )

  test('is not counted by a peer, even if it never hears that it was rolled back', async () => {
    hosts.stop(1)
    hosts.isolate(3)
    restart(3, emptyDisk())
    hosts.takeFrames()
    await hosts.tick(30)
    const frames = hosts.takeFrames().filter(({ from, to }) => from === 3 && to === 2)
    await hosts.tick(30)
    hosts.takeFrames()
    for (const { frame } of frames) hosts.node(2).host.receive(idOf(3), frame)
    await hosts.settle()
    expect(frames).not.toEqual([])
    expect(hosts.takeFrames()).toEqual([])
  })

  test('past several restarts catches up in a quiesced group', async () => {
    for (let i = 0; i < 3; i++) restart(3)
    await hosts.tick(30)
    expect(hosts.group(1).isQuiesced).toBe(true)
    restart(3, emptyDisk())
    await hosts.tick(20)
    expect([hosts.texts(3), hosts.group(3).isRecovering, detectedBy()]).toEqual([['a'], false, [3]])
  })

  test('with its memory notices that its log has gone back', async () => {
    disk(3).position = 9
    await hosts.tick(20)
    expect([hosts.group(3).isRecovering, detectedBy()]).toEqual([false, [3]])
  })

  test('notices without its peers that only its log has gone back', () => {
    hosts.stop(3)
    restart(3, { ...disk(3), position: 9 })
    expect([hosts.group(3).isRecovering, detectedBy()]).toEqual([true, [3]])
  })

  test('sends nothing until it has recorded the rollback', async () => {
    const saved = Promise.withResolvers<undefined>()
    saving = saved.promise
    restart(3, emptyDisk())
    await hosts.tick(5)
    hosts.takeFrames()
    await hosts.tick(20)
    expect(hosts.takeFrames().filter(({ from }) => from === 3)).toEqual([])
    saved.resolve(undefined)
    await hosts.tick(20)
    expect([hosts.texts(3), detectedBy()]).toEqual([['a'], [3]])
  })

  test('recovers all its groups once a heartbeat shows the loss in one, except where it is the sole voter', async () => {
    hosts.stop(3)
    const { host } = hosts.start(3, { epoch: 1 })
    const [other, own] = [[1, 2, 3], [3]].map((voters, i) =>
      host.openGroup({
        id: (2 + i) as RaftGroupId,
        uuid: new Uint8Array(16),
        name: 'other',
        voters: voters.map(idOf),
        applied: 0,
        machine: new TextMachine(),
      }),
    )
    await hosts.propose(1, 'b')
    await hosts.tick(20)
    expect(hosts.texts(3)).toEqual(['a', 'b'])
    expect([other!.isRecovering, own!.isRecovering]).toEqual([true, false])
  })
})

test('no frame from before a restart or a recovery makes a node recover, in any order', async () => {
  restart(3, emptyDisk())
  for (const id of [1, 2, 3, 3]) {
    await hosts.tick(30)
    disk(id).position += 5
    await hosts.tick(5)
    restart(id)
  }
  await hosts.tick(30)
  const frames = hosts.takeFrames()
  for (const { from, to, frame } of [...frames.toReversed(), ...frames])
    hosts.node(to).host.receive(idOf(from), frame)
  await hosts.tick(30)
  await hosts.propose(hosts.leaders[0]!, 'b')
  expect([1, 2, 3].map((id) => hosts.texts(id).join())).toEqual(['a,b', 'a,b', 'a,b'])
  expect(detectedBy()).toEqual([3])
})
