import { beforeAll, expect, test } from '@jest/globals'
import { eventually, until } from '@sluice/foundation/testing'
import { checkLoad } from '../../../src/checks/load.js'
import { BackgroundLoad } from '../../../src/workload/background-load.js'
import type { SimulatedBroker } from '../../../src/simulation/simulated-broker.js'
import { cluster, onCleanup, useCluster } from '../fixture.js'

const PARTITIONS = 12
const LIMIT_MS = 90_000

interface Plan {
  readonly rebalance_id: number
  readonly state: string
  readonly moves: readonly {
    readonly partition: string
    readonly from: readonly number[]
    readonly to: readonly number[]
    readonly state: string
    readonly reason?: string
  }[]
}

interface Event {
  readonly kind: string
  readonly subject: string
  readonly by: string | null
}

let extra: SimulatedBroker
let load: BackgroundLoad

// Four brokers, and a topic of which the fourth holds nothing. The two tests are the steps of one scenario.
useCluster({ brokers: 3 })
beforeAll(async () => {
  const { api } = cluster
  extra = await cluster.startExtraBroker()
  await api.must('POST', '/broker', { port: extra.port })
  await until(
    async () => (await brokerOf(4)).state === 'active',
    60_000,
    () => 'broker 4 does not join',
  )
  await api.must('POST', '/broker/4/maintenance')
  await api.must('POST', '/topics', { topic_name: 'moves', partitions: PARTITIONS })
  await api.must('POST', '/broker/4/maintenance', { enabled: false })
  load = await BackgroundLoad.start(api, 'moves', { paceMs: 60 })
  onCleanup(() => load.stop())
})

async function brokerOf(id: number): Promise<{ state: string; replicas: number }> {
  const { brokers } = await cluster.api.must('GET', '/brokers')
  return (brokers as { broker_id: number; state: string; replicas: number }[]).find(
    ({ broker_id: its }) => its === id,
  )!
}

async function planOf(): Promise<Plan> {
  return (await cluster.api.must('GET', '/rebalance')) as unknown as Plan
}

async function ended(): Promise<Plan> {
  let plan: Plan | undefined
  await until(
    async () => !['running', 'cancelling'].includes((plan = await planOf()).state),
    LIMIT_MS,
    () => `the plan does not end: ${JSON.stringify(plan).slice(0, 2000)}`,
  )
  return plan!
}

/** Waits until the metadata reflects the moves. */
async function lieAs(moves: Plan['moves']): Promise<void> {
  const wanted = moves.map(({ partition, from, to, state }) => [partition, state === 'done' ? to : from])
  await eventually(async () => {
    const replicas = await cluster.replicas()
    expect(moves.map(({ partition }) => [partition, replicas.get(partition)])).toEqual(wanted)
  }, 60_000)
}

async function eventsOf(subject: string): Promise<readonly Event[]> {
  return (await cluster.api.must('GET', `/audit-events?subject=${subject}`))['audit_events'] as Event[]
}

test('a cancelled plan starts no more moves, and rolls back those in progress', async () => {
  await cluster.api.must('POST', '/rebalance', { moves_at_once: 2 })
  await until(
    async () => (await planOf()).moves.some(({ state }) => state === 'moving'),
    LIMIT_MS,
    () => 'no move begins',
  )
  const id = '00000000000000000000000000000042'
  const response = await cluster.api.raw('DELETE', '/rebalance', undefined, { 'x-request-id': id })
  expect(response).toMatchObject({ status: 200 })
  const plan = await ended()
  expect(plan.state).toBe('cancelled')
  const states = plan.moves.map(({ state }) => state)
  expect(states).toContain('waiting')
  expect(states.filter((state) => !['waiting', 'done', 'undone'].includes(state))).toEqual([])
  const events = await eventsOf(`plan/${plan.rebalance_id}`)
  expect(events.map(({ kind }) => kind)).toEqual(['plan-started', 'plan-cancelled', 'plan-ended'])
  expect(events[1]).toMatchObject({ by: `request ${id}` })
  expect((await cluster.api.raw('DELETE', '/rebalance', undefined)).body).toMatchObject({
    code: 'PLAN_NOT_FOUND',
  })
  await lieAs(plan.moves)
})

test('a move whose new replica is unavailable is rolled back automatically, and succeeds later', async () => {
  extra.pause()
  let plan: Plan
  try {
    await cluster.api.must('POST', '/rebalance', { moves_at_once: 10, move_timeout_ms: 1000 })
    plan = await ended()
  } finally {
    extra.resume()
  }
  expect(plan.state).toBe('incomplete')
  const undone = plan.moves.filter(({ state }) => state === 'undone')
  expect(undone.length).toBeGreaterThan(0)
  for (const { to, reason } of undone) expect([to.includes(4), reason]).toEqual([true, 'took too long'])
  await lieAs(undone)
  const story = (await eventsOf(`partition/${undone[0]!.partition}`)).map(({ kind }) => kind)
  const start = story.lastIndexOf('move-started')
  expect(story.slice(start, start + 3)).toEqual(['move-started', 'move-undoing', 'move-undone'])

  let again: Plan | undefined
  await until(
    async () => {
      // The broker must first drop the data of the cancelled moves.
      await cluster.api.raw('POST', '/rebalance', undefined)
      again = await ended()
      return again.state === 'done' && again.moves.length > 0
    },
    LIMIT_MS,
    () => `the rebalance did not finish: ${JSON.stringify(again).slice(0, 2000)}`,
  )
  expect((await brokerOf(4)).replicas).toBeGreaterThan(0)
  await lieAs(again!.moves)

  expect((await checkLoad(load)).faults).toEqual([])
})
