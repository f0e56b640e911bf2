import { endedWithin } from '@sluice/foundation'
import { toFailure } from './failure.js'
import { cpuMsIn, type Observation, type ProbedCluster } from './probed-cluster.js'
import { watchSchedule } from './schedule-watch.js'
import type { Site } from './site.js'
import type { StallCase, Work } from './stall-case.js'

export type Phase = 'setup' | 'once' | 'burst'

interface Outcomes {
  readonly requestCount: number
  readonly itemCount: number
  /** The requests that had not ended when the phase had used up its time. */
  readonly abandonedCount: number
  readonly failures: Readonly<Record<string, { readonly count: number; readonly example: string }>>
}

export interface Measurement extends Observation, Outcomes {
  readonly name: string
  readonly phase: Phase
  readonly size: number
  readonly isDisruptive: boolean
  /** The CPU time of all main threads, beyond their usual one. */
  readonly cpuMs: number
  readonly scheduleLateMs?: number
  /** The processes that stayed busy long after the requests had ended, and were killed. */
  readonly stuck: readonly string[]
}

/** The limit is CPU time, so that a busy machine does the same work. */
const ONCE_CPU_MS_MAX = 10_000
const DURATION_MS_MAX = { once: 90_000, burst: 25_000 }
const CHECK_MS = 100

/** Prepares a case, runs it once, and then in a burst. It leaves a working cluster, whatever the case does to it. */
export async function* measure(one: StallCase, site: Site, burstCpuMs: number): AsyncGenerator<Measurement> {
  const { cluster, size } = site
  const { name, isDisruptive = false, burstMax = Infinity } = one
  const burst = Math.min(site.requestCount - 1, burstMax)

  async function phase(phase: Phase, run: () => Promise<Outcomes>, topic?: string): Promise<Measurement> {
    const endWatch =
      topic === undefined ? undefined : await watchSchedule(cluster, topic).catch(() => undefined)
    const outcomes = await run()
    const isClean = outcomes.abandonedCount === 0 && Object.keys(outcomes.failures).length === 0
    const stuck = isClean ? [] : await cluster.settle()
    const scheduleLateMs = await endWatch?.().catch(() => Infinity)
    const seen = await cluster.observe()
    if (stuck.length > 0 || seen.restartCount > 0) {
      await cluster.restart(stuck)
      await cluster.observe()
    }
    return {
      name,
      phase,
      size,
      isDisruptive,
      ...outcomes,
      ...seen,
      cpuMs: Math.max(0, cpuMsIn(seen) - cluster.usualCpuMs(seen.durationMs)),
      ...(scheduleLateMs !== undefined && { scheduleLateMs }),
      stuck: stuck.map((process) => process.name),
    }
  }

  const prepared: Work[] = []
  const prepare = async (): Promise<number> => {
    await site.deleteTemporaryTopics()
    return prepared.push(await one.prepare(site, burst + 1))
  }
  yield await phase('setup', () => runAll(cluster, [prepare], Infinity, Infinity))
  const [work] = prepared
  if (work === undefined) return
  const { run, scheduledTopic } = work
  const onceCpuMs = isDisruptive ? Infinity : Math.max(ONCE_CPU_MS_MAX, burstCpuMs)
  const onceMs = Math.max(DURATION_MS_MAX.once, 3 * burstCpuMs)
  yield await phase('once', () => runAll(cluster, [() => run(0)], onceCpuMs, onceMs), scheduledTopic)
  if (burst === 0) return
  const requests = Array.from({ length: burst }, (_, index) => () => run(index + 1))
  const burstMs = Math.max(DURATION_MS_MAX.burst, 3 * burstCpuMs)
  yield await phase('burst', () => runAll(cluster, requests, burstCpuMs, burstMs), scheduledTopic)
}

async function runAll(
  cluster: ProbedCluster,
  requests: readonly (() => Promise<number>)[],
  cpuMsMax: number,
  durationMsMax: number,
): Promise<Outcomes> {
  const meter = cluster.meter()
  const startedMs = performance.now()
  const failures: Record<string, { count: number; example: string }> = {}
  const tally = { itemCount: 0, openCount: requests.length }
  const ended = Promise.all(
    requests.map(async (request) => {
      try {
        const itemCount = await request()
        tally.itemCount += itemCount
      } catch (error) {
        const { code, message } = toFailure(error)
        ;(failures[code] ??= { count: 0, example: message }).count++
      }
      tally.openCount--
    }),
  )
  const hasTime = (durationMs = performance.now() - startedMs): boolean =>
    durationMs < durationMsMax &&
    meter().reduce((sum, { ms }) => sum + ms, 0) < cpuMsMax + cluster.usualCpuMs(durationMs)
  while (tally.openCount > 0 && hasTime()) await endedWithin([ended], CHECK_MS)
  const { itemCount, openCount } = tally
  const outcomes = {
    requestCount: requests.length,
    itemCount,
    abandonedCount: openCount,
    failures: structuredClone(failures),
  }
  if (openCount > 0) {
    await cluster.abandonRequests()
    await endedWithin([ended], 5000)
    cluster.reconnect()
  }
  return outcomes
}
