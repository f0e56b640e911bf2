import { Closers, delay, onAbort, quantile } from '@sluice/foundation'
import { ClientProcess } from '../peers/client-process.js'
import type { Phase } from '../peers/client/fixed-rate.js'
import type { Deployment, System } from '../peers/system.js'
import { type Attribution, attribute, lengthOf } from './causes.js'
import type { SideLoadName } from './side-load.js'
import { SIDE_LOADS } from './side-loads.js'
import type { Period, Span } from './span.js'
import { openTraces } from './traces.js'

/** Most of the warm-up runs at least this fast, so that V8 has optimised a job's code. */
const WARM_UP = { perSecondMin: 500, fastShare: 2 / 3 }

export interface Subject {
  readonly system: (env: Readonly<Record<string, string>>) => System
  /** The checkout of a Sluice cluster that is to be traced. */
  readonly traced?: string | undefined
}

export interface RoundPlan extends Phase {
  readonly warmUpSeconds: number
  readonly beside: SideLoadName | undefined
}

export interface Round extends Partial<Attribution> {
  readonly p50Ms: number
  readonly p99Ms: number
  readonly p999Ms: number
  readonly maxMs: number
  /** Describes the work of the side load. */
  readonly sideWork?: string | undefined
  readonly jobs?: readonly Period[]
  readonly spans?: readonly Span[]
}

/** Starts a system for this round alone, because even an idle one would show in another's tail. */
export async function runRound(
  subject: Subject,
  plan: RoundPlan,
  outer: { readonly closers: Closers; readonly signal: AbortSignal },
): Promise<Round> {
  const closers = new Closers()
  outer.closers.add('a round', () => closers.closeAll())
  try {
    const traces = subject.traced === undefined ? undefined : await openTraces(subject.traced, closers)
    const sideLoad = plan.beside && SIDE_LOADS[plan.beside]
    const system = subject.system({ ...traces?.env, ...sideLoad?.env })
    const deployment = await system.start(closers, outer.signal)
    const pids = (deployment.processes ?? []).map(({ pid }) => pid)
    const connect = (): Promise<ClientProcess> => connectClient(system, deployment, closers, outer.signal)
    const client = await connect()
    const runSideLoad = await sideLoad?.prepare({
      ...plan,
      deployment,
      connect,
      closers,
      signal: outer.signal,
    })
    await traces?.take(pids)
    const [jobs, sideWork] = await Promise.all([
      client.publishAtRates(phasesOf(plan)),
      runSideLoad && delay(plan.warmUpSeconds * 1000, outer.signal).then(runSideLoad),
    ])
    const spans = (await traces?.take(pids))?.filter(({ toMs }) => toMs > jobs[0]!.fromMs)
    const at = (share: number): number => quantile(jobs.map(lengthOf), share)
    const latencies = { p50Ms: at(0.5), p99Ms: at(0.99), p999Ms: at(0.999), maxMs: at(1) }
    return { ...latencies, sideWork, ...(spans && { ...attribute(jobs, spans), jobs, spans }) }
  } finally {
    await closers.closeAll()
  }
}

async function connectClient(
  system: System,
  deployment: Deployment,
  closers: Closers,
  signal: AbortSignal,
): Promise<ClientProcess> {
  signal.throwIfAborted()
  const client = new ClientProcess(system.name)
  closers.add('a client', () => client.stop())
  closers.add(
    'the listener',
    onAbort(signal, () => void client.stop()),
  )
  await client.connect(deployment)
  return client
}

function phasesOf({ perSecond, seconds, warmUpSeconds }: RoundPlan): readonly Phase[] {
  return [
    { perSecond: Math.max(perSecond, WARM_UP.perSecondMin), seconds: warmUpSeconds * WARM_UP.fastShare },
    { perSecond, seconds: warmUpSeconds * (1 - WARM_UP.fastShare) },
    { perSecond, seconds },
  ]
}
