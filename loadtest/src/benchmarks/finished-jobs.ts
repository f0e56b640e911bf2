import { loadavg } from 'node:os'
import { type JobCounts, UnrecoverableError, type Queue, Sluice } from '@sluice/client'
import { LocalCluster } from '@sluice/e2e'
import { delay, median } from '@sluice/foundation'
import { reportGoal } from '../goal.js'
import { print } from '../output.js'
import type { RunContext } from '../runner.js'
import { discardWithAcks } from './discarded-acks.js'
import { LIST_CASES } from './job-list-cases.js'

const TOPIC = 'finished'
const LATENCY_MS_MAX = 200
const ROUNDS = 9
const POLL_MS = 200
const INDEXING_MS_MAX = 120_000
/** The length of a pattern of jobs: the first fails, the second is acknowledged without a result, and the others return one. */
const PERIOD = 20
const DISCARDED_COUNT = 100
const KEPT_COUNT = 1000
const TRIMMED_COUNT = 10

interface Setup {
  readonly sluice: Sluice
  readonly queue: Queue
  readonly jobs: number
}

/** A call whose median latency is reported. `run` returns false if the response is wrong. */
interface Case {
  readonly name: string
  /** Runs once before the case, and is not timed. */
  readonly prepare?: (setup: Setup, signal: AbortSignal) => Promise<unknown>
  run(setup: Setup, round: number): Promise<boolean>
}

/** The cases run in this order, so those that remove jobs come last. */
const CASES: readonly Case[] = [
  { name: 'count', run: async ({ queue, jobs }) => isExact(await queue.countJobs(), jobs) },
  {
    name: `discard the earliest ${DISCARDED_COUNT}`,
    run: async ({ queue }) => {
      const options = {
        all: true,
        order: 'earliest-finished',
        limit: DISCARDED_COUNT,
        returnJobs: true,
      } as const
      return (await queue.discardJobs({ states: ['completed'], ...options })).jobs?.length === DISCARDED_COUNT
    },
  },
  {
    // The first round discards most of the queue, and shows as the maximum.
    name: `discard ${TRIMMED_COUNT} beyond the newest ${KEPT_COUNT} or more`,
    run: async ({ queue }, round) => {
      const keep = KEPT_COUNT + (ROUNDS - 1 - round) * TRIMMED_COUNT
      const { discarded } = await queue.discardJobs({ states: ['completed'], keep })
      return round === 0 || discarded === TRIMMED_COUNT
    },
  },
  ...LIST_CASES,
]

export async function run(
  { jobs, discarded }: { readonly jobs: number; readonly discarded?: number },
  context: RunContext,
): Promise<boolean> {
  const { closers, signal } = context
  const cluster = await LocalCluster.start({ single: true })
  closers.add('the cluster', () => cluster.destroy())
  const sluice = new Sluice(`http://127.0.0.1:${cluster.port}`)
  closers.add('the client', () => sluice.close())
  const setup = { sluice, queue: sluice.queue(TOPIC), jobs }
  await setup.queue.create()
  await sluice.publishAll(TOPIC, jobsOf(jobs))
  await finish(sluice, jobs, signal)
  print(`Finished ${jobs} jobs, of which one in ${PERIOD} has failed.`)

  const startedMs = performance.now()
  while (!isExact(await setup.queue.countJobs(), jobs)) {
    if (msSince(startedMs) > INDEXING_MS_MAX) return false
    await delay(POLL_MS, signal)
  }
  print(`The first exact count, which builds the leader's index, took ${msSince(startedMs).toFixed(0)} ms.`)
  let isCorrect = true
  for (const one of CASES) {
    await one.prepare?.(setup, signal)
    const latencies: number[] = []
    for (let round = 0; round < ROUNDS; round++) {
      const roundStartedMs = performance.now()
      if (!(await one.run(setup, round))) isCorrect = false
      latencies.push(msSince(roundStartedMs))
    }
    print(
      `${one.name}: median ${median(latencies).toFixed(1)} ms, max ${Math.max(...latencies).toFixed(1)} ms`,
    )
    reportGoal(median(latencies) < LATENCY_MS_MAX)
  }
  print(`The load average was ${loadavg()[0]!.toFixed(1)}. The goal is a median below ${LATENCY_MS_MAX} ms.`)
  return isCorrect && (discarded === undefined || discardWithAcks(discarded, context))
}

/** Runs every job, without counting them. */
async function finish(sluice: Sluice, jobs: number, signal: AbortSignal): Promise<void> {
  const started = new Set<number>()
  const worker = sluice.work(
    TOPIC,
    { concurrency: 1000, results: true, onError: () => undefined },
    (message) => {
      const value = Number(message.text)
      started.add(value)
      if (value % PERIOD === 0) throw new UnrecoverableError('the benchmark fails this job')
      return value % PERIOD === 1 ? undefined : { square: value * value }
    },
  )
  try {
    while (started.size < jobs) await delay(POLL_MS, signal)
  } finally {
    await worker.close()
  }
}

function isExact({ completed, failed }: JobCounts, jobs: number): boolean {
  const failedCount = Math.ceil(jobs / PERIOD)
  return (
    [completed, failed].every(({ accuracy }) => accuracy === 'exact') &&
    failed.count === failedCount &&
    completed.count === jobs - failedCount
  )
}

function msSince(startedMs: number): number {
  return performance.now() - startedMs
}

function* jobsOf(count: number): Generator<{ value: string }> {
  for (let n = 0; n < count; n++) yield { value: String(n) }
}
