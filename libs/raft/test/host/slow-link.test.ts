import { expect, test } from '@jest/globals'
import { MessageKind, type RaftGroupId, Role } from '../../src/core/types.js'
import { decodeFrame, encodeFrame } from '../../src/host/codec.js'
import type { RaftGroup } from '../../src/host/raft-group.js'
import { HostCluster, idOf, TextMachine } from './cluster.js'

const LARGE_BYTES = 100_000
const WINDOW_BYTES = 150_000
const VOTERS = [1, 2]

/** Node 1 leads all groups. Its `normal` frames to node 2 wait on the link until the test delivers them. */
class SlowCluster extends HostCluster {
  onLink: Uint8Array[] = []
  readonly groups: RaftGroup[] = []

  static async open(groupCount: number): Promise<SlowCluster> {
    const cluster = new SlowCluster()
    const windowOf = () => ({ roomBytes: WINDOW_BYTES - cluster.linkBytes, isBusy: cluster.linkBytes > 0 })
    const hosts = VOTERS.map(
      (id) => cluster.start(id, { voters: VOTERS, ...(id === 1 && { windowOf }) }).host,
    )
    for (let i = 0; i < groupCount; i++) {
      const id = (10 + i) as RaftGroupId
      const settings = { id, uuid: new Uint8Array(16), name: 'a', voters: VOTERS.map(idOf), applied: 0 }
      const [leader] = hosts.map((host) => host.openGroup({ ...settings, machine: new TextMachine() }))
      leader!.campaign()
      cluster.groups.push(leader!)
    }
    await cluster.elect(1)
    await cluster.tick(3)
    cluster.intercepts = ({ from, frame, priority }) =>
      from === 1 && priority === 'normal' && cluster.onLink.push(frame) > 0
    return cluster
  }

  get linkBytes(): number {
    return this.onLink.reduce((sum, { length }) => sum + length, 0)
  }

  async append(group: number, sizeBytes: number): Promise<void> {
    this.groups[group]!.propose([new Uint8Array(sizeBytes)])
    await this.settle()
  }

  /** Delivers one frame per tick until the link is empty, and returns the group of each append that had entries. */
  async drain(): Promise<number[]> {
    const groups: number[] = []
    for (let frame = this.onLink.shift(); frame !== undefined; frame = this.onLink.shift()) {
      for (const { group, entries } of decodeFrame(frame, { from: idOf(1), to: idOf(2) }))
        if (entries.length > 0) groups.push(group - 10)
      this.node(2).host.receive(idOf(1), frame)
      this.node(1).host.windowOpened()
      await this.settle()
      await this.tick()
    }
    return groups
  }

  get hasCommittedAll(): boolean {
    return this.groups.every((group) => group.isLeader && group.commit === group.log.lastIndex)
  }
}

test('the groups share one window, take turns, and send each entry once', async () => {
  const cluster = await SlowCluster.open(3)
  for (const group of [0, 0, 0, 0, 0, 1, 1, 2, 2]) await cluster.append(group, LARGE_BYTES)
  expect(cluster.linkBytes).toBeLessThan(WINDOW_BYTES + LARGE_BYTES)
  await cluster.tick(50)
  expect(await cluster.drain()).toEqual([0, 0, 0, 1, 2, 0, 1, 2, 0])
  expect(cluster.hasCommittedAll).toBe(true)
})

test('small entries commit while the link is full, and a medium one does not wait for a round of large ones', async () => {
  const cluster = await SlowCluster.open(12)
  for (let group = 2; group < 12; group++) await cluster.append(group, LARGE_BYTES)
  for (let i = 0; i < 3; i++) await cluster.append(0, 100)
  expect(cluster.groups[0]!.commit).toBe(cluster.groups[0]!.log.lastIndex)
  await cluster.append(1, 10_000)
  expect((await cluster.drain()).indexOf(1)).toBe(2)
})

test("a small entry does not overtake its group's large one", async () => {
  const cluster = await SlowCluster.open(1)
  for (const sizeBytes of [LARGE_BYTES, 100, LARGE_BYTES, LARGE_BYTES, 100])
    await cluster.append(0, sizeBytes)
  expect(await cluster.drain()).toHaveLength(5)
  expect(cluster.hasCommittedAll).toBe(true)
})

test('small entries of many groups take a bounded share of the urgent path', async () => {
  const cluster = await SlowCluster.open(40)
  await cluster.append(0, LARGE_BYTES)
  cluster.takeFrames()
  for (let group = 1; group < 40; group++) await cluster.append(group, 3000)
  const urgent = cluster.takeFrames().filter(({ from, priority }) => from === 1 && priority === 'urgent')
  expect(urgent.reduce((sum, { frame }) => sum + frame.length, 0)).toBeLessThan(34_000)
  await cluster.drain()
  expect(cluster.hasCommittedAll).toBe(true)
})

test('a probe that waits for the link is not sent again for every heartbeat that overtakes it', async () => {
  const cluster = await SlowCluster.open(2)
  await cluster.append(0, 2 * LARGE_BYTES)
  cluster.groups[1]!.unreachable(idOf(2))
  await cluster.append(1, LARGE_BYTES)
  await cluster.tick(60)
  expect(await cluster.drain()).toEqual([0, 1])
  expect(cluster.hasCommittedAll).toBe(true)
})

test("the responses to a peer's appends bypass a busy link", async () => {
  const cluster = await SlowCluster.open(2)
  cluster.groups[1]!.transferLeadership(idOf(2))
  await cluster.append(0, LARGE_BYTES)
  const group = cluster.node(2).host.group(cluster.groups[1]!.id)!
  group.propose([new Uint8Array(100)])
  await cluster.settle()
  expect([group.isLeader, group.commit]).toEqual([true, group.log.lastIndex])
})

test.each([
  ['follower', 1, 2, Role.FOLLOWER],
  ['leader', 2, 1, Role.LEADER],
])(
  'a %s waits for a peer whose frame is still arriving, but not forever',
  async (_, sender, receiver, role) => {
    const cluster = new HostCluster({ quiesceTicks: 0 })
    for (const id of VOTERS) cluster.start(id, { voters: VOTERS })
    await cluster.elect(1)
    cluster.isolate(1)
    const { host, machine } = cluster.node(receiver)
    const receiveFor = async (ticks: number): Promise<void> => {
      for (let i = 0; i < ticks; i++) {
        host.receiving(idOf(sender))
        await cluster.tick()
      }
    }
    await receiveFor(70)
    expect([machine.states.at(-1), host.hears(idOf(sender))]).toEqual([{ role, term: 1, leader: 1 }, true])
    await receiveFor(30)
    expect(machine.states.at(-1)?.leader).toBe(0)
  },
)

test('a leader that stops in the middle of a frame is down after the usual timeout', async () => {
  const cluster = new HostCluster({ quiesceTicks: 0 })
  for (const id of [1, 2, 3]) cluster.start(id)
  await cluster.elect(1)
  cluster.stop(1)
  for (const id of [2, 3]) cluster.node(id).host.receiving(idOf(1))
  await cluster.tick(13)
  expect(cluster.leaders).toHaveLength(1)
})

async function withTimer(id: number): Promise<{ cluster: HostCluster; fire: (lateMs: number) => void }> {
  const cluster = new HostCluster({ quiesceTicks: 0 })
  const runs: ((lateMs: number) => void)[] = []
  const every = (_intervalMs: number, run: (lateMs: number) => void) => {
    runs.push(run)
    return () => undefined
  }
  for (const voter of VOTERS) cluster.start(voter, { voters: VOTERS, timers: { every } })
  cluster.node(id).host.start()
  await cluster.elect(1)
  cluster.takeFrames()
  return { cluster, fire: runs[0]! }
}

test('a follower that was not scheduled reads its input before its timer expires', async () => {
  const { cluster, fire } = await withTimer(2)
  cluster.isolate(2)
  for (let i = 0; i < 9; i++) fire(0)
  await cluster.settle()
  const { host, machine } = cluster.node(2)
  const stateCount = machine.states.length
  fire(150)
  host.receive(idOf(1), encodeFrame([], 0))
  await cluster.settle()
  expect(machine.states).toHaveLength(stateCount)
})

test.each([
  [0, 10],
  [400, 20],
])('after a delay of %i ms, a follower gives up its silent leader at tick %i', async (lateMs, ticks) => {
  const { cluster, fire } = await withTimer(2)
  cluster.isolate(2)
  for (let tick = 1; tick <= ticks; tick++) {
    expect(cluster.group(2).state.leader).toBe(1)
    fire(tick === 1 ? lateMs : 0)
    await cluster.settle()
  }
  expect(cluster.group(2).state.leader).toBe(0)
})

test('a follower that has stalled gives up a disconnected leader at once', async () => {
  const { cluster, fire } = await withTimer(2)
  fire(400)
  await cluster.settle()
  cluster.node(2).host.peerDown(idOf(1))
  expect(cluster.group(2).state.leader).toBe(0)
})

test('a leader whose tick is late sends its heartbeats at once', async () => {
  const { cluster, fire } = await withTimer(1)
  fire(400)
  await cluster.settle()
  const sent = cluster.takeFrames().filter(({ from }) => from === 1)
  const messages = sent.flatMap(({ frame }) => decodeFrame(frame, { from: idOf(1), to: idOf(2) }))
  expect(messages.map(({ message }) => message.kind)).toEqual([MessageKind.HEARTBEAT])
})
