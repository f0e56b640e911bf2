import type { Random } from '@sluice/foundation'
import { pick } from '../../pick.js'
import { type NewJob, PRIORITIES, type State } from '../application/protocol.js'
import { CallGenerator, delayMsOf } from './call-generator.js'
import type { Sequence, Step } from './step.js'

/** No lock expires, however busy the machine is. */
const WORKER = { lockDuration: 600_000 }
const WORK: Step = { kind: 'work', concurrency: 1 }
const INSPECT: Step = { kind: 'inspect' }
const ROUNDS = 24
/** The length of the topic's periods, and the age in a job's `removeOnComplete`, in a sequence that waits for them. */
const PERIOD_MS = 1000
/** In a backlog, this many jobs at each end of the finished lists run one at a time, so their order is defined. */
const END_JOBS = 30
const PAGE_SIZE = 10

/** Random calls on a small queue. */
export function randomCalls(random: Random, hasRetries: boolean): Sequence {
  const calls = new CallGenerator(random, hasRetries)
  const removal = (): Step[] => [calls.removal(), ...(calls.chance(0.6) ? [calls.addCustomIds()] : [])]
  const whileActive = (): Step[] => {
    const steps = removal()
    return [calls.addCustomIds(), { kind: 'hold' }, ...steps, INSPECT, { kind: 'release' }]
  }
  const whilePaused = (): Step[] => [
    { kind: 'queue', call: ['pause'] },
    calls.add(),
    pick(random, [WORK, calls.change()]),
    INSPECT,
    { kind: 'queue', call: ['resume'] },
  ]
  const rounds: (() => Step[])[] = [
    () => [calls.add(), calls.add(), calls.add()],
    () => [calls.add(), WORK],
    () => [calls.add(), WORK, calls.change()],
    () => [calls.change(), calls.change()],
    () => [{ kind: 'reopen' }, calls.change()],
    removal,
    removal,
    whilePaused,
    ...(hasRetries ? [] : [whileActive, whileActive, () => [calls.page(), calls.page(), calls.page()]]),
  ]
  const worker = calls.chance(0.3) ? { removeOnComplete: { count: 4 }, removeOnFail: { count: 2 } } : {}
  const steps = [calls.add(8)]
  for (let round = 0; round < ROUNDS; round++) steps.push(...pick(random, rounds)(), INSPECT)
  return {
    steps: [...steps, { kind: 'events' }],
    worker: { ...WORKER, ...(!hasRetries && worker) },
    hasRetries,
  }
}

/**
 * Random calls on jobs that are older than the topic's deduplication window. In half of the seeds the retention is as short,
 * and every job has `removeOnComplete`, so that Redis has no completed jobs either.
 * @param waitsMs how long the jobs age in each round
 */
export function ageingJobs(random: Random, waitsMs: readonly number[]): Sequence {
  const hasShortRetention = random.below(2) === 0
  const calls = new CallGenerator(random, true, hasShortRetention ? { removeOnComplete: true } : {})
  const steps: Step[] = []
  for (const ms of waitsMs) {
    steps.push(calls.addCustomIds(), calls.add(5), WORK, { kind: 'wait', ms })
    // A rule with an age applies right after the wait, when every other finished job is certainly older.
    if (calls.chance(0.3)) steps.push(calls.addTrimming(PERIOD_MS / 1000), WORK)
    steps.push(
      INSPECT,
      calls.retry(),
      { kind: 'queue', call: ['retryJobs'] },
      { kind: 'reopen' },
      INSPECT,
      calls.addCustomIds(),
    )
    steps.push(calls.change(), calls.removal(), INSPECT, WORK, calls.clean('the last wait'), INSPECT)
  }
  return {
    steps: [...steps, { kind: 'events' }],
    worker: WORKER,
    hasRetries: true,
    topicSettings: {
      dedup_window_ms: PERIOD_MS,
      ...(hasShortRetention && { retention_acked_ms: PERIOD_MS }),
    },
  }
}

/** Counts, pages and removals on thousands of jobs of 1 kB, before and after they have run. */
export function backlog(random: Random): Sequence {
  let count = 0
  const add = (length: number, optionsOf: () => NewJob['opts']): Step => ({
    kind: 'add',
    jobs: Array.from({ length }, () => ({
      name: `job-${count++}`,
      data: { outcomes: [count % 2 === 0 ? 'complete' : 'fail'], padding: 'x'.repeat(1000) },
      opts: optionsOf(),
    })),
  })
  const mixed = (): NewJob['opts'] => ({
    ...(random.below(3) === 0 && { jobId: `id-${count}` }),
    ...(random.below(4) === 0 && { priority: pick(random, PRIORITIES) }),
    ...(random.below(20) === 0 && { delay: delayMsOf(count) }),
    ...(random.below(20) === 0 && { removeOnComplete: true, removeOnFail: true }),
  })
  const reads = (...states: State[]): Step[] => [
    { kind: 'counts' },
    { kind: 'countsPerPriority' },
    ...states.flatMap((state) =>
      [true, false].map((isAscending): Step => ({
        kind: 'page',
        state,
        start: 0,
        end: PAGE_SIZE - 1,
        isAscending,
      })),
    ),
  ]
  const clean = (type: 'wait' | 'completed' | 'failed'): Step[] => [
    { kind: 'clean', type, limit: 100, before: 'an hour ago' },
    { kind: 'clean', type, limit: 1 + random.below(END_JOBS / 2 - PAGE_SIZE), before: 'now' },
  ]
  const ends = (): Step[] => [add(END_JOBS, () => ({})), WORK]
  const steps: Step[] = [
    ...ends(),
    add(2400 + random.below(600), mixed),
    ...clean('wait'),
    ...reads('waiting', 'prioritized', 'delayed'),
    { kind: 'work', concurrency: 50 },
    ...ends(),
    ...reads('completed', 'failed'),
    ...clean('completed'),
    ...clean('failed'),
    ...reads('completed', 'failed'),
    pick<Step>(random, [
      { kind: 'clean', type: 'completed', limit: 0, before: 'now' },
      { kind: 'clean', type: 'failed', limit: 0, before: 'now' },
      { kind: 'obliterate', force: false },
    ]),
    { kind: 'counts' },
    { kind: 'events' },
  ]
  return { steps, worker: WORKER, hasRetries: false, isMetered: true }
}
