import { expect, test } from '@jest/globals'
import { API } from '@sluice/contracts'
import { delay, messageOf } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { cluster, useClusterPerTest } from '../fixture.js'
import { CASES, type JobCase } from './job-cases.js'
import { createQueue, type Queue, type Shape, SHAPES } from './queue-shapes.js'
import { type Work, WorkMeter } from './work-meter.js'

const SIZES = { small: 800, large: 8000 } as const
/** How many times as much an operation may cost in the large queue. A scan may cost twice as much per job. */
const GROWTH_MAX = { fixed: 2, scan: (2 * SIZES.large) / SIZES.small } as const
/** Smaller amounts count as this much, because background tasks and the state of the cache can account for them. */
const WORK_MIN: Work = {
  rpcFrames: 10,
  rpcBytes: 10_000,
  queries: 5,
  readBytes: 200_000,
  taskSteps: 600,
  indexEntries: 100,
}
const IDLE_MS = 500

const startCluster = useClusterPerTest({
  brokers: 1,
  // Neither queue fits into the caches, as in a backlog of millions.
  env: { SLUICE_READ_MANAGER_COUNT: '1', BROKER_RECENT_BYTES: '0', BROKER_READ_CACHE_BYTES: '131072' },
})

test('every operation on jobs or dead letters has a case', () => {
  // See "Add a case to the growth test" in docs/internals/recipes.md.
  const covered = new Set<string>(CASES.map(({ operation }) => operation))
  const declared = Object.entries(API).filter(([, { tag }]) => tag === 'Jobs' || tag === 'Dead letters')
  expect(declared.length).toBeGreaterThan(0)
  expect(declared.map(([id]) => id).filter((id) => !covered.has(id))).toEqual([])
})

test.each(SHAPES.map((shape) => [shape.name, shape] as const))(
  'no operation costs over twice as much with ten times as many %s',
  async (_name, shape) => {
    const meter = new WorkMeter()
    await startCluster()
    const queues = [await createQueue(shape, SIZES.small), await createQueue(shape, SIZES.large)] as const
    const faults: string[] = []
    for (const one of CASES.filter(({ appliesTo }) => appliesTo?.(shape) ?? true)) {
      const compare = (): Promise<readonly string[]> =>
        faultsOf(one, shape, queues, meter).catch((error: unknown) => [`${one.name}: ${messageOf(error)}`])
      // A first run may build an index that later ones use, or coincide with background work.
      if ((await compare()).length === 0) continue
      await awaitIdle(meter)
      faults.push(...(await compare()))
    }
    expect(faults).toEqual([])
  },
)

/** Waits for the end of background work that takes many steps, such as the check of a queue's dead letters. */
async function awaitIdle(meter: WorkMeter): Promise<void> {
  await eventually(async () => {
    const { rpcBytes, readBytes, taskSteps } = await meter.during(cluster.simulated.brokers[0]!, () =>
      delay(IDLE_MS),
    )
    expect(rpcBytes).toBeLessThan(WORK_MIN.rpcBytes)
    expect(readBytes).toBeLessThan(WORK_MIN.readBytes)
    expect(taskSteps).toBeLessThan(WORK_MIN.taskSteps)
  }, 60_000)
}

async function faultsOf(
  one: JobCase,
  shape: Shape,
  queues: readonly [small: Queue, large: Queue],
  meter: WorkMeter,
): Promise<readonly string[]> {
  const counts: number[] = []
  const measure = (queue: Queue): Promise<Work> =>
    meter.during(cluster.simulated.brokers[0]!, async () => counts.push(await one.run(queue)))
  const [small, large] = [await measure(queues[0]), await measure(queues[1])]
  const isScan = one.scans?.(shape) === true
  if (counts.includes(0) || (!isScan && counts[0] !== counts[1]))
    throw new Error(`returned or changed ${counts.join(' and ')} jobs`)
  const grown = (Object.keys(WORK_MIN) as (keyof Work)[])
    .filter(
      (unit) =>
        large[unit] >
        GROWTH_MAX[isScan ? 'scan' : 'fixed'] * Math.max(small[unit], one.workMin?.[unit] ?? WORK_MIN[unit]),
    )
    .map((unit) => `${unit} ${Math.round(small[unit])} → ${Math.round(large[unit])}`)
  return grown.length === 0 ? [] : [`${one.name}: ${grown.join(', ')}`]
}
