import type { JobState } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { crashService } from '../model/outages.js'
import { pick } from '../pick.js'
import { audit } from './checks/audit.js'
import { jobFinding } from './checks/job-finding.js'
import { COMMANDS } from './commands.js'
import { isUnfinished, type Job, type Service } from './history.js'
import { jump } from './interludes.js'
import { flood, FLOOD_SIZE, publishBatch } from './publisher.js'
import type { QueueRun } from './run.js'
import { create, deploy, LEASE_MS, work } from './services.js'

const EPISODE_MS = 3000
const BATCHES_PER_EPISODE = 6
/** Failed and delayed jobs accumulate in an episode without commands. */
const BURST_COUNTS = [0, 4, 7]
const BURST_SIZE_MAX = 4
/** The commands of a burst overlap in a single round trip, or in a slow operation. */
const BURST_SPREADS_MS = [1, 10, 50, 600]
const FOCUS_STATES = ['failed', 'failed', 'failed', 'delayed', 'retrying', 'waiting', 'completed'] as const
/** The commands that compete for a job in a state. */
const RIVALS: Partial<Record<JobState, readonly string[]>> = {
  failed: ['retryJobs', 'job.retry', 'redrive', 'discardJobs', 'job.discard'],
  delayed: ['promoteJobs', 'job.promote', 'cancelJobs', 'job.cancel'],
  retrying: ['promoteJobs', 'retryJobs', 'job.retry', 'cancelJobs', 'job.cancel'],
}
const SETTLE_MS = 1000
/** Lets the leases of lost deliveries expire, and their dead letters be stored. */
const SETTLE_AFTER_CRASH_MS = LEASE_MS + 4000
const DRAIN_ROUNDS_MAX = 4
/** Longer than every backoff. */
const DRAIN_JUMP_MS = 120_000

/** Runs publishers, workers, commands and a crash at the same time, and checks the result. */
export function playEpisode(run: QueueRun): Promise<void> {
  const times = (count: number, action: () => Promise<unknown>): Promise<unknown>[] =>
    Array.from({ length: count }, () => run.within(EPISODE_MS, action))
  const floods = run.jobCount < FLOOD_SIZE && run.uses('flood', 0.3)
  return run.connected(async () => {
    await Promise.all([
      ...run.services.map((service) => runService(run, service)),
      ...times(BATCHES_PER_EPISODE, () => publishBatch(run, pick(run.random, run.topics))),
      floods && flood(run, pick(run.random, run.topics)),
      ...times(pick(run.random, BURST_COUNTS), () => sendBurst(run)),
    ])
    // A service whose create() has failed would restart.
    for (const service of run.services) await create(run, service, run.client)
    await delay(run.crashedAt < Infinity ? SETTLE_AFTER_CRASH_MS : SETTLE_MS)
    await audit(run)
  })
}

/** Proves that the unfinished jobs are runnable and the failed ones retriable, by completing them all. */
export async function drain(run: QueueRun): Promise<void> {
  for (let round = 1; ; round++) {
    await run.connected(async () => {
      await Promise.all(run.services.map((service) => completeJobs(run, service)))
      await audit(run)
    })
    const tracks = run.services.flatMap((service) => [...service.tracks.values()])
    const left = tracks.find(({ state }) => isUnfinished(state) || state === 'failed')
    if (left === undefined) return
    if (round === DRAIN_ROUNDS_MAX) throw jobFinding('job-stuck', left, `it stays ${left.state}`)
    await jump(run, DRAIN_JUMP_MS)
  }
}

/** Its instances start in any order, so a publish, a worker or `create()` can be the first to use a topic. */
async function runService(run: QueueRun, service: Service): Promise<void> {
  const startMs = EPISODE_MS / 4
  const workMs = run.chance(0.7) ? EPISODE_MS : run.random.below(EPISODE_MS)
  await delay(run.random.below(startMs))
  deploy(run, service)
  await Promise.all([
    run.within(startMs, () => create(run, service)),
    run.chance(0.8) && run.within(startMs, () => work(run, service, delay(workMs))),
  ])
}

/** Sends commands at almost the same time, mostly in one group and for one job. */
async function sendBurst(run: QueueRun): Promise<void> {
  const service = pick(run.random, run.services)
  const state = pick(run.random, FOCUS_STATES)
  const focus = drawJob(run, service, state)
  const rivals = run.chance(0.6) ? RIVALS[state] : undefined
  const names = (rivals ?? Object.keys(COMMANDS)).filter((name) => run.enabled.has(name))
  if (names.length === 0) return
  const spreadMs = pick(run.random, BURST_SPREADS_MS)
  const send = (): Promise<void> =>
    COMMANDS[pick(run.random, names)]!(run, run.chance(0.8) ? service : pick(run.random, run.services), focus)
  await Promise.all([
    ...Array.from({ length: 1 + run.random.below(BURST_SIZE_MAX) }, () => run.within(spreadMs, send)),
    run.uses('crash', 0.12) && run.within(spreadMs + 20, () => crash(run)),
  ])
}

/** Prefers a job that had this state at the latest observation. */
function drawJob(run: QueueRun, { tracks }: Service, state: JobState): Job | undefined {
  const inState = [...tracks.values()].filter((track) => track.state === state)
  const candidates = inState.length > 0 ? inState : [...tracks.values()]
  return candidates.length === 0 ? undefined : pick(run.random, candidates).job
}

async function crash(run: QueueRun): Promise<void> {
  if (run.crashedAt < Infinity) return
  run.crashedAt = Date.now()
  await crashService(run.cluster, run.random, (text) => run.journal.add({}, text))
}

async function completeJobs(run: QueueRun, service: Service): Promise<void> {
  const queue = run.queueOf(service, run.client)
  const all = { service, topics: service.topics, names: () => true }
  await run.send({ ...all, text: 'resume()', effect: 'resume' }, () => queue.resume())
  await run.call({ ...all, text: 'promote all', effect: 'promote', isForAllGroups: true }, async () => ({
    count: (await queue.promoteJobs({ all: true, forAllGroups: true })).promoted,
  }))
  await run.call({ ...all, text: 'retry all', effect: 'retry' }, async () => ({
    count: (await queue.retryJobs({ all: true })).retried,
  }))
  await work(run, service, delay(EPISODE_MS), { isRepaired: true })
}
