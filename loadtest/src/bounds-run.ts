import { median } from '@sluice/foundation'
import { addTopicScenario, registerConsumerScenario, registerProducerScenario } from './admin-scenarios.js'
import { alternate } from './alternating-rounds.js'
import { Api } from './api.js'
import { inParallel } from './in-parallel.js'
import { deleteRunTopics } from './run-cleanup.js'
import { processorMs } from './cpu-meter.js'

interface MeasuredCluster {
  readonly url: string
  /** The supervisor's pid. If set, the CPU time per request is measured too. */
  readonly pid: number | undefined
}

export interface BoundsOptions {
  readonly cluster: MeasuredCluster
  /**
   * A second cluster that stays small. The two are measured alternately, so that background load affects both equally.
   * Without it, the first cluster is measured before and after it is filled.
   */
  readonly beside: MeasuredCluster | undefined
  readonly connections: number
  readonly seconds: number
  readonly rounds: number
  readonly topics: number
  readonly partitionsPerTopic: number
  readonly actors: number
  readonly signal: AbortSignal
  readonly runTag: string
  readonly say: (text: string) => void
}

/** The throughput of one scenario in a small and in a full cluster, in requests per second. */
export interface BoundsRow {
  readonly scenario: string
  readonly small: number
  readonly full: number
  readonly p99SmallMs: number
  readonly p99FullMs: number
  /** The whole cluster's CPU time per request, or undefined if it was not measured. */
  readonly costSmallMs: number | undefined
  readonly costFullMs: number | undefined
  readonly faults: readonly string[]
  readonly missedGoals: readonly string[]
}

interface Measured {
  readonly perSecond: number
  readonly p99Ms: number
  readonly costMs: number | undefined
  readonly faults: readonly string[]
}

/**
 * The throughput that a small cluster must reach, in requests per second. A full one must reach `FULL_SHARE` of its
 * result.
 */
const WANTED: Readonly<Record<string, number>> = {
  'register-producer': 1500,
  'register-consumer': 1500,
  'add-topic': 300,
}
const FULL_SHARE = 0.8
const WARM_UP_SECONDS = 0.5

const SCENARIOS = [registerProducerScenario, registerConsumerScenario, addTopicScenario] as const

export async function runBounds(options: BoundsOptions): Promise<readonly BoundsRow[]> {
  const { cluster, beside } = options
  const apis = [cluster, ...(beside === undefined ? [] : [beside])].map(({ url }) => new Api(url))
  for (const api of apis) await api.checkReady()
  try {
    return await compare(options)
  } finally {
    options.say('deleting the topics of this run')
    for (const api of apis) await deleteRunTopics(api, options.runTag)
  }
}

async function compare(options: BoundsOptions): Promise<readonly BoundsRow[]> {
  const { cluster, beside } = options
  await warmUp(cluster, options)
  if (beside === undefined) {
    const small = await measureAll(cluster, options, 'small')
    await fill(cluster, options)
    const full = await measureAll(cluster, options, 'full')
    return SCENARIOS.map(({ name }, i) => rowOf(name, [small[i]!], [full[i]!]))
  }
  await warmUp(beside, options)
  await fill(cluster, options)
  const [small, full] = await alternate([beside, cluster], options, (one, round) =>
    measureAll(one, options, `${one === beside ? 'small' : 'full'}-${round}`),
  )
  return SCENARIOS.map(({ name }, i) =>
    rowOf(
      name,
      small.map((round) => round[i]!),
      full.map((round) => round[i]!),
    ),
  )
}

async function warmUp({ url }: MeasuredCluster, options: BoundsOptions): Promise<void> {
  const { connections, runTag, say } = options
  say(`warming up ${url}`)
  const context = { api: new Api(url), connections, say, seconds: 2, warmUpSeconds: WARM_UP_SECONDS }
  for (const scenario of SCENARIOS) await scenario.run({ ...context, runTag: `${runTag}-warm` })
}

async function measureAll(
  { url, pid }: MeasuredCluster,
  { connections, seconds, runTag, say, signal }: BoundsOptions,
  what: string,
): Promise<readonly Measured[]> {
  const measured: Measured[] = []
  const context = { api: new Api(url), connections, seconds, warmUpSeconds: WARM_UP_SECONDS, say }
  for (const scenario of SCENARIOS) {
    signal.throwIfAborted()
    say(`${what}: ${scenario.name}, ${connections} connections, ${seconds} s`)
    const before = pid === undefined ? 0 : processorMs(pid)
    const { load, faults } = await scenario.run({ ...context, runTag: `${runTag}-${what}` })
    // The CPU time includes the warm-up, whose requests cost the same, so scale it down.
    const share = seconds / (seconds + WARM_UP_SECONDS)
    const usedMs = pid === undefined ? undefined : (processorMs(pid) - before) * share
    const costMs = usedMs === undefined ? undefined : usedMs / load.acknowledged
    measured.push({ perSecond: load.requestsPerSecond, p99Ms: load.p99Ms, costMs, faults })
  }
  return measured
}

function rowOf(scenario: string, small: readonly Measured[], full: readonly Measured[]): BoundsRow {
  const rates = { small: middle(small, 'perSecond')!, full: middle(full, 'perSecond')! }
  return {
    scenario,
    ...rates,
    p99SmallMs: middle(small, 'p99Ms')!,
    p99FullMs: middle(full, 'p99Ms')!,
    costSmallMs: middle(small, 'costMs'),
    costFullMs: middle(full, 'costMs'),
    faults: [...small, ...full].flatMap(({ faults }) => faults),
    missedGoals: missedGoalsOf(scenario, rates),
  }
}

function middle(measured: readonly Measured[], of: 'perSecond' | 'p99Ms' | 'costMs'): number | undefined {
  const values = measured.flatMap((one) => one[of] ?? [])
  return values.length === 0 ? undefined : median(values)
}

function missedGoalsOf(
  name: string,
  rates: { readonly small: number; readonly full: number },
): readonly string[] {
  const missed: string[] = []
  const wanted = WANTED[name] ?? 0
  if (rates.small < wanted)
    missed.push(`${Math.round(rates.small)}/s in a small cluster is below the target of ${wanted}/s`)
  if (rates.full < rates.small * FULL_SHARE) {
    const percent = Math.round((rates.full / rates.small) * 100)
    missed.push(`a full cluster reaches only ${percent} % of a small cluster's throughput`)
  }
  return missed
}

async function fill({ url }: MeasuredCluster, options: BoundsOptions): Promise<void> {
  const api = new Api(url)
  const { topics, partitionsPerTopic, actors, runTag, connections, say } = options
  const name = (i: number): string => `bounds-${runTag}-${i % Math.max(topics, 1)}`
  say(`creating ${topics} topics with ${partitionsPerTopic} partitions each`)
  await inParallel(topics, connections, (i) => api.createTopic(name(i), partitionsPerTopic))
  say(`registering ${actors} producers and consumers`)
  await inParallel(actors, connections, (i) =>
    i % 2 === 0 ? api.registerProducer(name(i)) : api.registerConsumer(name(i)),
  )
}
