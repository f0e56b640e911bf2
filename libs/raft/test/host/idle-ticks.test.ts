import { expect, test } from '@jest/globals'
import type { RaftGroupId } from '../../src/core/types.js'
import { GROUP, HostCluster, idOf, TextMachine } from './cluster.js'

const STEP_MS = 20

/** Three hosts whose timers fire at multiples of their interval, each from its own origin. */
class TimedCluster extends HostCluster {
  nowMs = 0
  wakeCount = 0
  readonly #timers = new Set<() => void>()

  static async quiesced(): Promise<TimedCluster> {
    const cluster = new TimedCluster()
    for (const id of [1, 2, 3]) cluster.#startTimed(id)
    await cluster.elect(1)
    await cluster.pass(3000)
    cluster.wakeCount = 0
    cluster.takeFrames()
    return cluster
  }

  async pass(ms: number): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += STEP_MS) {
      this.nowMs += STEP_MS
      for (const timer of this.#timers) timer()
      await this.settle()
    }
  }

  #startTimed(id: number): void {
    const every = (intervalMs: number, run: () => void): (() => void) => {
      const timer = (): void => {
        if ((this.nowMs + id * 120) % intervalMs !== 0) return
        this.wakeCount++
        run()
      }
      this.#timers.add(timer)
      return () => void this.#timers.delete(timer)
    }
    this.start(id, { timers: { every, monotonic: () => this.nowMs } }).host.start()
  }
}

test('idle hosts wake only for keep-alives, until a group wakes', async () => {
  const cluster = await TimedCluster.quiesced()
  await cluster.pass(3000)
  expect([cluster.wakeCount, cluster.takeFrames().length]).toEqual([18, 36])
  await cluster.propose(1, 'a')
  await cluster.pass(500)
  expect(cluster.wakeCount).toBe(33)
})

test('a host that becomes idle sends a frame at least every 500 ms', async () => {
  const cluster = await TimedCluster.quiesced()
  await cluster.propose(1, 'a')
  let [sentAt, gapMs] = [cluster.nowMs, 0]
  for (let passedMs = 0; passedMs < 4000; passedMs += STEP_MS) {
    await cluster.pass(STEP_MS)
    gapMs = Math.max(gapMs, cluster.nowMs - sentAt)
    if (cluster.takeFrames().some(({ from }) => from === 2)) sentAt = cluster.nowMs
  }
  expect(gapMs).toBe(500)
})

test.each([
  [1, 2],
  [1, 3],
  [2, 1],
  [3, 1],
])('silent node %i is down for idle node %i at the tenth tick', async (silent, observer) => {
  const cluster = await TimedCluster.quiesced()
  while (!cluster.takeFrames().some(({ from }) => from === silent)) await cluster.pass(STEP_MS)
  cluster.stop(silent)
  await cluster.pass(900)
  expect(cluster.node(observer).host.hears(idOf(silent))).toBe(true)
  await cluster.pass(100)
  expect(cluster.node(observer).host.hears(idOf(silent))).toBe(false)
})

test.each([0, 100, 200])(
  'a silent node that becomes a peer of an idle host after %i ms is down at the tenth tick',
  async (idleMs) => {
    const cluster = await TimedCluster.quiesced()
    await cluster.pass(idleMs)
    const { host } = cluster.node(1)
    const voters = [idOf(1), idOf(4)]
    const id = (GROUP + 1) as RaftGroupId
    host.openGroup({
      id,
      uuid: new Uint8Array(16),
      name: 'new',
      voters,
      applied: 0,
      machine: new TextMachine(),
    })
    await cluster.pass(900)
    expect(host.hears(idOf(4))).toBe(true)
    await cluster.pass(100)
    expect(host.hears(idOf(4))).toBe(false)
  },
)

test("an idle host's own stall does not count against its peers", async () => {
  const cluster = await TimedCluster.quiesced()
  cluster.isolate(1)
  cluster.nowMs += 60_000
  await cluster.pass(300)
  expect(cluster.node(1).host.hears(idOf(2))).toBe(true)
})
