import { until } from '@sluice/foundation/testing'
import { Command } from 'commander'
import { checkLoad } from '../checks/load.js'
import { longestGapMs } from '../checks/produce-gap.js'
import { Api } from '../harness/api.js'
import { BackgroundLoad } from '../workload/background-load.js'
import { groupBy } from '../harness/grouping.js'
import type { Cluster, StartCluster } from '../harness/cluster.js'
import { LocalCluster } from '../harness/local-cluster.js'
import { conclude, parsePositive } from './command-line.js'

export interface ClusterChangeOptions {
  readonly partitions: number
  readonly messages: number
  readonly rate: number
  readonly limitMs: number
  readonly say?: (text: string) => void
}

export interface ClusterChangeResult {
  readonly steps: readonly { readonly name: string; readonly seconds: number; readonly moves: number }[]
  /** The number of messages acknowledged during the changes. */
  readonly acknowledged: number
  readonly perSecond: number
  readonly failedCalls: number
  readonly longestGapMs: number
  /** The final difference between the most and the least loaded broker. */
  readonly width: { readonly replicas: number; readonly preferred: number; readonly leads: number }
  readonly faults: readonly string[]
}

interface BrokerRow {
  readonly broker_id: number
  readonly state: string
  readonly replicas: number
  readonly preferred: number
  readonly leads: number | null
  readonly version: string | null
  readonly disk: { readonly free_bytes: number } | null
}

const TOPIC = 'change'
const REPLICAS = 3
const MESSAGES_PER_REQUEST = 500
const LANES_MIN = 8
/** In requests per second. Low enough that a latency of 100 ms does not reduce the total rate. */
const RATE_PER_LANE = 10
const GAP_MS_MAX = 2000

/** Under load, grows a cluster from three brokers to five, removes one of the original brokers, and rebalances. */
export async function runClusterChange(
  startCluster: StartCluster,
  options: ClusterChangeOptions,
): Promise<ClusterChangeResult> {
  const cluster = await startCluster()
  let load: BackgroundLoad | undefined
  try {
    const { say = () => undefined, messages, rate } = options
    await cluster.api.must('POST', '/topics', { topic_name: TOPIC, partitions: options.partitions })
    load = await BackgroundLoad.start(cluster.api, TOPIC, { lanes: 0 })
    while (load.count < messages)
      await load.publish({ messagesPerCall: Math.min(MESSAGES_PER_REQUEST, messages - load.count) })
    say(`${messages} messages in ${options.partitions} partitions`)
    const preloadCount = load.acknowledgements.length
    const lanes = Math.max(LANES_MIN, Math.ceil(rate / RATE_PER_LANE))
    load.addLanes(lanes, { paceMs: (lanes * 1000) / rate, isFixedRate: true })
    const startedMs = performance.now()
    const change = new Change(cluster, options)
    await change.add()
    await change.remove(1)
    await change.rebalance([2, 3, 4, 5])
    const endedMs = performance.now()
    say('reading the messages back')
    const faults = [...change.faults, ...(await checkLoad(load)).faults]
    const voters = await metadataVoters(cluster.process('broker', 1).port)
    if (voters.join() !== '2,3,4,5' && voters.join() !== '2,3,4')
      faults.push(`the metadata voters are brokers ${voters.join(', ')}`)
    const acknowledged = load.count - messages
    const byLane = groupBy(load.acknowledgements.slice(preloadCount), ({ lane }) => lane)
    const gapsMs = Array.from(byLane, ([, acks]) =>
      longestGapMs(
        { fromMs: startedMs, wholeMs: endedMs },
        acks.map(({ atMs }) => atMs),
      ),
    )
    if (gapsMs.length < lanes) faults.push(`${lanes - gapsMs.length} producers received no acknowledgement`)
    return {
      steps: change.steps,
      acknowledged,
      perSecond: (acknowledged * 1000) / (endedMs - startedMs),
      failedCalls: load.sent.length - load.count,
      longestGapMs: Math.max(0, ...gapsMs),
      width: widthOf(await brokersOf(cluster.api)),
      faults,
    }
  } finally {
    await load?.stop()
    await cluster.destroy()
  }
}

class Change {
  readonly steps: { name: string; seconds: number; moves: number }[] = []
  readonly faults: string[] = []
  readonly #cluster: Cluster
  readonly #options: ClusterChangeOptions

  constructor(cluster: Cluster, options: ClusterChangeOptions) {
    this.#cluster = cluster
    this.#options = options
  }

  /** The cluster rebalances onto them automatically. */
  async add(): Promise<void> {
    await this.#step('two brokers are added', async () => {
      const ids = [4, 5]
      const extras = await Promise.all(ids.map(() => this.#cluster.startExtraBroker()))
      for (const [i, id] of ids.entries()) {
        const { broker_id: given } = await this.#cluster.api.must('POST', '/broker', {
          port: extras[i]!.port,
        })
        if (given !== id) this.faults.push(`the new broker got id ${String(given)}, not ${id}`)
      }
      await this.#even([1, 2, 3, 4, 5])
    })
    for (const { broker_id: id, version, disk } of await brokersOf(this.#cluster.api))
      if (version === null || disk === null)
        this.faults.push(`broker ${id} reports no version or no disk usage`)
  }

  async remove(id: number): Promise<void> {
    await this.#step(`broker ${id} is removed`, async () => {
      const { status, body } = await this.#cluster.api.raw('DELETE', `/broker/${id}`, undefined)
      if (status !== 200) throw new Error(`could not remove broker ${id}: ${JSON.stringify(body)}`)
      let left: unknown
      await until(
        async () => {
          left = [await brokersOf(this.#cluster.api), await this.#plan()]
          return (left as [BrokerRow[]])[0].every((row) => row.broker_id !== id)
        },
        this.#options.limitMs,
        () => `timed out removing broker ${id}: ${JSON.stringify(left).slice(0, 4000)}`,
      )
    })
  }

  async rebalance(brokerIds: readonly number[]): Promise<void> {
    await this.#step('the remaining brokers are rebalanced', async () => {
      const { api } = this.#cluster
      const shown = (await api.must('POST', '/rebalance?dry_run=true'))['moves_total']
      const begun = (await api.must('POST', '/rebalance'))['moves_total']
      if (shown !== begun)
        this.faults.push(`the dry run planned ${String(shown)} moves, but ${String(begun)} were started`)
      await this.#even(brokerIds)
    })
  }

  async #step(name: string, run: () => Promise<void>): Promise<void> {
    const startedMs = performance.now()
    await run()
    const seconds = (performance.now() - startedMs) / 1000
    const moves = (await this.#plan())['moves_total'] as number
    this.steps.push({ name, seconds, moves })
    this.#options.say?.(`${name}: ${seconds.toFixed(1)} s, ${moves} moves`)
  }

  /** Waits until no plan is running, and replicas, preferred leaders and actual leaders are all balanced. */
  async #even(brokerIds: readonly number[]): Promise<void> {
    let rows: BrokerRow[] = []
    let plan: Record<string, unknown> = {}
    await until(
      async () => {
        rows = await brokersOf(this.#cluster.api)
        plan = await this.#plan()
        const { replicas, preferred, leads } = widthOf(rows)
        return (
          plan['state'] === 'done' &&
          rows.length === brokerIds.length &&
          rows.every((row) => brokerIds.includes(row.broker_id) && row.state === 'active') &&
          Math.max(replicas, preferred, leads) <= 1 &&
          // The brokers report one after another, so a leadership transfer can be counted twice or not at all.
          rows.reduce((sum, row) => sum + (row.leads ?? 0), 0) === this.#options.partitions
        )
      },
      this.#options.limitMs,
      () => `the cluster is not balanced: ${JSON.stringify(rows)} ${JSON.stringify(plan).slice(0, 2000)}`,
    )
    const held = rows.reduce((sum, row) => sum + row.replicas, 0)
    if (held !== this.#options.partitions * REPLICAS) this.faults.push(`${held} replicas are held`)
  }

  async #plan(): Promise<Record<string, unknown>> {
    return (await this.#cluster.api.get('/rebalance')).body
  }
}

async function brokersOf(api: Api): Promise<BrokerRow[]> {
  return (await api.must('GET', '/brokers'))['brokers'] as BrokerRow[]
}

function widthOf(rows: readonly BrokerRow[]): ClusterChangeResult['width'] {
  const width = (counts: readonly (number | null)[]): number =>
    Math.max(...counts.map((count) => count ?? Infinity)) - Math.min(...counts.map((count) => count ?? 0))
  return {
    replicas: width(rows.map((row) => row.replicas)),
    preferred: width(rows.map((row) => row.preferred)),
    leads: width(rows.map((row) => row.leads)),
  }
}

async function metadataVoters(port: number): Promise<number[]> {
  const api = new Api(port)
  try {
    const { metadata } = await api.must('GET', '/status')
    return (metadata as { voters: number[] }).voters.toSorted((a, b) => a - b)
  } finally {
    api.close()
  }
}

export const clusterChangeCommand = new Command('cluster-change')
  .description('add two brokers and remove one, and check that publishing continues')
  .option('--messages <count>', 'messages stored before the first change', parsePositive, 100_000)
  .option('--rate <number>', 'publish rate in msg/s during the changes', parsePositive, 300)
  .option('--partitions <count>', 'number of partitions', parsePositive, 30)
  .option('--limit <seconds>', 'timeout of each step', parsePositive, 300)
  .action(async ({ limit, ...flags }: Record<'messages' | 'rate' | 'partitions' | 'limit', number>) => {
    report(await runClusterChange(LocalCluster.start, { ...flags, limitMs: limit * 1000, say: console.log }))
  })

function report(result: ClusterChangeResult): void {
  const { steps, faults, width, acknowledged, perSecond, failedCalls, longestGapMs } = result
  const seconds = steps.reduce((sum, step) => sum + step.seconds, 0)
  console.log(`total: ${seconds.toFixed(1)} s`)
  console.log(
    `${acknowledged} messages published during the changes (${Math.round(perSecond)}/s), ${failedCalls} requests failed, longest gap ${Math.round(longestGapMs)} ms`,
  )
  console.log(
    `the most and the least loaded broker differ by ${width.replicas} replicas, ${width.preferred} preferred and ${width.leads} actual leaderships`,
  )
  conclude(longestGapMs < GAP_MS_MAX ? faults : [...faults, `the longest gap must be under ${GAP_MS_MAX} ms`])
}
