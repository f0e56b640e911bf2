import type { JobQuery, Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'

const PAGE = 10
const POLL_MS = 200
/** Longer than the interval between flushes, so that a list reads from the database. */
const FLUSHED_MS = 3000

interface Setup {
  readonly sluice: Sluice
  readonly jobs: number
}

/** A call whose median latency is reported. `run` returns false if the response is wrong. */
interface ListCase {
  readonly name: string
  /** Runs once before the case, and is not timed. */
  readonly prepare?: (setup: Setup, signal: AbortSignal) => Promise<unknown>
  run(setup: Setup): Promise<boolean>
}

/** The cases of `finished-jobs` that list jobs or count priorities. Each topic is used by these cases alone. */
export const LIST_CASES: readonly ListCase[] = [
  ...finishCases('one old job finished late', finishAll),
  ...finishCases('90% discarded', async ({ sluice, jobs }, signal) => {
    await sluice.queue('listed').discardJobs({ states: ['completed'], keep: Math.ceil(jobs / 10) })
    await delay(FLUSHED_MS, signal)
  }),
  ...priorityCases('three-priorities', (n) => -(n % 3)),
  // The factor is prime, so the priorities are all different, and scattered over the offsets.
  ...priorityCases('distinct-priorities', (n, jobs) => -((n * 1_000_003) % jobs)),
]

function finishCases(name: string, prepare: NonNullable<ListCase['prepare']>): readonly ListCase[] {
  const page = (order: JobQuery['order']): ListCase => ({
    name: `list ${order!}, ${name}`,
    async run({ sluice }) {
      const values = await valuesOf(sluice, 'listed', { state: 'completed', order })
      return values.length === PAGE && (values[0] === 0) === (order === 'finished')
    },
  })
  return [{ ...page('finished'), prepare }, page('earliest-finished')]
}

function priorityCases(topic: string, priorityOf: (n: number, jobs: number) => number): readonly ListCase[] {
  const page = (
    name: string,
    query: JobQuery,
    isFirst: (priority: number, jobs: number) => boolean,
  ): ListCase => ({
    name: `list ${name}, ${topic}`,
    async run({ sluice, jobs }) {
      const values = await valuesOf(sluice, topic, query)
      return values.length === PAGE && isFirst(priorityOf(values[0]!, jobs), jobs)
    },
  })
  const count: ListCase = {
    name: `count ${topic}`,
    async prepare({ sluice, jobs }, signal) {
      await sluice.queue(topic).create()
      const all = Array.from({ length: jobs }, (_, n) => ({
        value: String(n),
        priority: priorityOf(n, jobs),
      }))
      await sluice.publishAll(topic, all)
      await delay(FLUSHED_MS, signal)
    },
    async run({ sluice, jobs }) {
      const middle = -Math.floor(jobs / 2)
      const selectors = [0, { min: middle, max: -1 }, { max: middle - 1 }]
      const { priorities = [] } = await sluice.countJobs(topic, { priorities: selectors })
      const isExact = priorities.every(({ accuracy }) => accuracy === 'exact')
      return isExact && priorities.reduce((sum, one) => sum + one.count, 0) === jobs
    },
  }
  return [
    count,
    page('delivery', { order: 'delivery' }, (priority) => priority === 0),
    page('reverse-delivery', { order: 'reverse-delivery' }, (priority, jobs) =>
      [-2, 1 - jobs].includes(priority),
    ),
    page('below priority 0', { order: 'delivery', priority: { max: -1 } }, (priority) => priority === -1),
  ]
}

/** Completes every job with a result, and the first one last. */
async function finishAll({ sluice, jobs }: Setup, signal: AbortSignal): Promise<void> {
  await sluice.queue('listed').create()
  const all = Array.from({ length: jobs }, (_, n) => ({ value: String(n) }))
  await sluice.publishAll('listed', all)
  let startedCount = 0
  const allStarted = async (): Promise<void> => {
    for (let count = 0; count < jobs; count = startedCount) await delay(POLL_MS, signal)
  }
  const worker = sluice.work('listed', { concurrency: 1000, results: true }, async ({ text }) => {
    startedCount++
    if (text === '0') await allStarted().then(() => delay(POLL_MS, signal))
    return { square: Number(text) ** 2 }
  })
  try {
    await allStarted()
  } finally {
    await worker.close()
  }
  await delay(FLUSHED_MS, signal)
}

async function valuesOf(sluice: Sluice, topic: string, query: JobQuery): Promise<readonly number[]> {
  const values: number[] = []
  for await (const job of sluice.jobs(topic, { ...query, limit: PAGE }))
    values.push(Number(job.messagePreview))
  return values
}
