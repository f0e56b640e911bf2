import { expect, test } from '@jest/globals'
import { Role } from '../../src/core/types.js'
import { CoreDriver, nodeId } from '../../src/testing/index.js'

type Envelope = CoreDriver['sent'][number]

/** The duration of each node's fsync, in ticks. `undefined` for a node that is down. */
type SyncTicks = readonly (number | undefined)[]

const SEEDS = Array.from({ length: 8 }, (_, i) => i + 1)

/** A node whose disk syncs one batch of writes at a time, as the write-ahead log does. */
class SlowNode {
  readonly driver: CoreDriver
  readonly #syncTicks: number
  #batch: { readonly count: number; readonly doneAt: number } | undefined

  constructor(driver: CoreDriver, syncTicks: number) {
    this.driver = driver
    this.#syncTicks = syncTicks
  }

  tick(now: number): readonly Envelope[] {
    const { driver } = this
    driver.tick()
    driver.turn()
    if (driver.unsynced > 0) this.#batch ??= { count: driver.unsynced, doneAt: now + this.#syncTicks }
    if (this.#batch?.doneAt === now) {
      driver.persist(this.#batch.count)
      this.#batch = undefined
    }
    return driver.sent.splice(0)
  }
}

/** Starts all nodes at once. Returns the ticks until a leader has committed an entry, or Infinity after `ticksMax`. */
function ticksToElect(syncTicks: SyncTicks, seed: number, ticksMax: number): number {
  const voters = syncTicks.map((_, i) => nodeId(i + 1))
  const nodes = syncTicks.map((ticks, i) =>
    ticks === undefined
      ? undefined
      : new SlowNode(new CoreDriver({ id: voters[i]!, voters, seed: seed * 10 + i }), ticks),
  )
  let inFlight: readonly Envelope[] = []
  for (let now = 0; now < ticksMax; now++) {
    for (const { message, entries } of inFlight) nodes[message.to - 1]?.driver.receive(message, entries)
    inFlight = nodes.flatMap((node) => node?.tick(now) ?? [])
    if (nodes.some((node) => node?.driver.core.role === Role.LEADER && node.driver.core.commit > 0))
      return now
  }
  return Infinity
}

test.each([
  { name: 'every fsync takes an election timeout', syncTicks: [10, 10, 10], ticksMax: 120 },
  { name: 'every fsync takes five election timeouts', syncTicks: [50, 50, 50], ticksMax: 320 },
  { name: 'five nodes have slow disks', syncTicks: [20, 30, 20, 40, 30], ticksMax: 400 },
  { name: 'only one node has a fast disk', syncTicks: [0, 40, 40], ticksMax: 250 },
  { name: 'one node is down and another has a slow disk', syncTicks: [0, 40, undefined], ticksMax: 250 },
  { name: 'one node is down and two have slow disks', syncTicks: [30, 30, undefined], ticksMax: 400 },
])('a leader is elected and commits although $name', ({ syncTicks, ticksMax }) => {
  const slowest = Math.max(...SEEDS.map((seed) => ticksToElect(syncTicks, seed, ticksMax)))
  expect(slowest).toBeLessThan(ticksMax)
})

test('a candidate does not start another election while its own vote is being written', () => {
  const driver = new CoreDriver({ voters: [1, 2].map(nodeId) })
  driver.timeOut()
  driver.settle()
  const [request] = driver.takeSent()
  const voter = new CoreDriver({ id: nodeId(2), voters: [1, 2].map(nodeId) })
  voter.receive(request!)
  voter.settle()
  driver.receive(voter.takeSent()[0]!)
  driver.turn()

  driver.tick(1000)

  expect(driver.core).toMatchObject({ role: Role.CANDIDATE, term: 1 })
})
