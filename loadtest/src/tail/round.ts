import { Closers, delay, onAbort, quantile } from '@sluice/foundation'
import { ClientProcess } from '../peers/client-process.js'
import type { Phase } from '../peers/client/fixed-rate.js'
import type { Deployment, System } from '../peers/system.js'
import { BULK_IN_FLIGHT, publishWorkload } from '../peers/workloads.js'
import { type Attribution, attribute, lengthOf } from './causes.js'
import type { Period, Span } from './span.js'
import { openTraces } from './traces.js'

/** Most of the warm-up runs at least this fast, so that V8 has optimised a job's code. */
const WARM_UP = { perSecondMin: 500, fastShare: 2 / 3 }
const BULK = publishWorkload(BULK_IN_FLIGHT, 1000)

export interface Subject {
  readonly system: (env: Readonly<Record<string, string>>) => System
  /** The checkout of a Sluice cluster that is to be traced. */
  readonly traced?: string | undefined
}

export interface RoundPlan extends Phase {
  readonly warmUpSeconds: number
  readonly hasBulkLoad: boolean
}

export interface Round extends Partial<Attribution> {
  readonly p50Ms: number
  readonly p99Ms: number
  readonly p999Ms: number
  readonly maxMs: number
  readonly bulkPerSecond?: number | undefined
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
    const system = subject.system(traces?.env ?? {})
    const deployment = await system.start(closers, outer.signal)
    const pids = (deployment.processes ?? []).map(({ pid }) => pid)
    const connect = (): Promise<ClientProcess> => connectClient(system, deployment, closers, outer.signal)
    const client = await connect()
    const bulkClient = plan.hasBulkLoad ? await connect() : undefined
    await traces?.take(pids)
    const loadInBulk = async (): Promise<number | undefined> => {
      if (bulkClient === undefined) return undefined
      await delay(plan.warmUpSeconds * 1000, outer.signal)
      return (await bulkClient.measure(BULK, plan.seconds)).acknowledgedPerSecond
    }
    const [jobs, bulkPerSecond] = await Promise.all([client.publishAtRates(phasesOf(plan)), loadInBulk()])
    const spans = (await traces?.take(pids))?.filter(({ toMs }) => toMs > jobs[0]!.fromMs)
    const at = (share: number): number => quantile(jobs.map(lengthOf), share)
    const latencies = { p50Ms: at(0.5), p99Ms: at(0.99), p999Ms: at(0.999), maxMs: at(1) }
    return { ...latencies, bulkPerSecond, ...(spans && { ...attribute(jobs, spans), jobs, spans }) }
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
