import type { ApplicationProcess } from '../application-process.js'
import type { Deployment } from '../deployment.js'
import type { Testbed } from '../testbed.js'
import { type History, violationsOf } from './invariants.js'
import type { Call, Contention } from './plan.js'

/** The attempts that start before a leader is killed. */
const STARTS_BEFORE_FAILOVER = 100

/** Runs the plan on each deployment, and returns the invariants that either has violated. */
export async function checkContention(testbed: Testbed, plan: Contention): Promise<string[]> {
  const [reference, tested] = testbed.deployments
  const expected = await violationsOn(reference, plan, testbed.trace)
  const failOver = (): Promise<void> =>
    tested.awaitStarts(STARTS_BEFORE_FAILOVER).then(() => testbed.failOver())
  const [actual] = await Promise.all([violationsOn(tested, plan, testbed.trace), failOver()])
  return [...expected, ...actual]
}

async function violationsOn(
  deployment: Deployment,
  plan: Contention,
  trace: Testbed['trace'],
): Promise<string[]> {
  const history = await record(deployment, plan)
  const { starts, title } = deployment
  const jobCount = new Set(starts.map(({ name }) => name)).size
  trace(
    `${title}: ${history.adds.length} adds, ${history.removals.length} removals, and ${starts.length} attempts of ${jobCount} jobs`,
  )
  // A worker reports an error when it loses a short lock, which a busy machine can cause.
  const errors = history.hasKills ? [] : [...new Set(deployment.errors)].slice(0, 3)
  return [...violationsOf(history), ...errors.map((message) => `an error was emitted: ${message}`)].map(
    (violation) => `on ${deployment.title}, ${violation}`,
  )
}

async function record(
  deployment: Deployment,
  { lanes, closing, worker, hasKills }: Contention,
): Promise<History> {
  const { callers, workers, monitor } = deployment
  const adds: History['adds'][number][] = []
  const removals: string[] = []
  const perform = async (caller: ApplicationProcess, calls: readonly Call[]): Promise<void> => {
    for (const call of calls)
      if (call.kind === 'add') {
        const ids = await caller.call('add', call.jobs)
        for (const [index, id] of ids.entries()) adds.push({ job: call.jobs[index]!, id })
      } else if ((await caller.call('remove', call.id)) === 1) removals.push(call.id)
  }
  const awaitIdle = (): Promise<void> =>
    deployment.awaitCounts(
      ({ waiting, prioritized, delayed, active }) => waiting + prioritized + delayed + active === 0,
    )

  const isDone = Promise.withResolvers<false>()
  const runCalls = async (): Promise<void> => {
    await Promise.all(lanes.map((calls, index) => perform(callers[index]!, calls)))
    await awaitIdle()
    if (closing.length > 0) await perform(callers[0]!, [{ kind: 'add', jobs: closing }])
    await awaitIdle()
    isDone.resolve(false)
  }
  const restartAfterKills = async (index: number): Promise<void> => {
    while (
      await Promise.race([workers[index]!.exited.then(() => workers[index]!.wasKilled), isDone.promise])
    ) {
      const process = await deployment.replaceWorker(index)
      // Its first job can kill the process before it responds.
      await process.call('startWorker', worker).catch((error: unknown) => {
        if (!process.wasKilled) throw error
      })
    }
  }

  await Promise.all(workers.map((process) => process.call('startWorker', worker)))
  await Promise.all([runCalls(), ...workers.map((_, index) => restartAfterKills(index))])
  await deployment.closeWriters()
  return {
    adds,
    removals,
    attempts: deployment.attempts,
    events: await monitor.call('takeEvents'),
    counts: await monitor.call('counts'),
    finished: {
      completed: await monitor.call('ids', 'completed'),
      failed: await monitor.call('ids', 'failed'),
    },
    hasKills,
  }
}
