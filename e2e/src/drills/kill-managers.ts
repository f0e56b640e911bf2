import { delay, messageOf } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { Command } from 'commander'
import { checkLoad } from '../checks/load.js'
import { withoutUnconfirmed } from '../checks/unconfirmed-responses.js'
import { Api, type Reply } from '../harness/api.js'
import type { Cluster, ClusterProcess, StartCluster } from '../harness/cluster.js'
import { LocalCluster } from '../harness/local-cluster.js'
import { BackgroundLoad } from '../workload/background-load.js'
import { PlainReaders } from '../workload/plain-readers.js'
import { conclude, parseDuration } from './command-line.js'

export interface KillManagersOptions {
  /** Each round kills one write manager and one load balancer. */
  readonly rounds: number
  /** The minimum time between rounds. A round also waits until the killed processes are ready again. */
  readonly everyMs: number
}

export interface KillManagersResult {
  readonly kills: number
  /** The number of requests, not counting retries. */
  readonly calls: number
  /** The number of requests that succeeded on their retry. */
  readonly retried: number
  /** The number of messages that the cluster recognised as duplicates of an earlier attempt. */
  readonly duplicatesSuppressed: number
  readonly messages: number
  readonly delivered: number
  readonly longestCallMs: number
  readonly faults: readonly string[]
}

const TOPIC = 'killed'
/**
 * In a new cluster, the load balancers' attempt clocks jump to the cluster time at different moments. Until they have been
 * exchanged again, a retry can fail with a retriable error (see `AttemptClock`).
 */
const CLOCK_START_MS = 2000
const PARTITION_MESSAGES_MAX = 1000
const RECOVERY_LIMIT_MS = 30_000
/** Each round first waits for this many acknowledgements, so that slow machines are also tested under load. */
const MESSAGES_BEFORE_ROUND = 150

/** Retries a failed request once, on the other load balancer. A second failure is a fault. */
class RetryOnceApi extends Api {
  readonly counts = { calls: 0, retried: 0, duplicatesSuppressed: 0, longestCallMs: 0 }
  readonly faults: string[] = []
  readonly #apis: readonly Api[]

  constructor(ports: readonly number[]) {
    super()
    this.#apis = ports.map((port) => new Api(port))
  }

  override async raw(...request: Parameters<Api['raw']>): Promise<Reply> {
    const { counts } = this
    const startedMs = performance.now()
    const turn = counts.calls++
    const failures: (Reply | string)[] = []
    for (let attempt = 0; attempt < 2; attempt++) {
      const outcome = await this.#apis[(turn + attempt) % this.#apis.length]!.raw(...request).catch(messageOf)
      counts.longestCallMs = Math.max(counts.longestCallMs, Math.round(performance.now() - startedMs))
      if (typeof outcome !== 'string' && outcome.status === 200) {
        const messages = (outcome.body['messages'] ?? [outcome.body]) as readonly { duplicate?: boolean }[]
        counts.duplicatesSuppressed += messages.filter(({ duplicate }) => duplicate === true).length
        if (attempt > 0) counts.retried++
        return outcome
      }
      failures.push(outcome)
    }
    const fault = `${request[1]} failed twice: ${JSON.stringify(failures)}`
    this.faults.push(fault)
    throw new Error(fault)
  }

  override close(): void {
    for (const api of this.#apis) api.close()
  }
}

export async function runKillManagers(
  startCluster: StartCluster,
  options: KillManagersOptions,
): Promise<KillManagersResult> {
  const cluster = await startCluster({
    env: {
      SLUICE_WRITE_MANAGER_COUNT: '2',
      SLUICE_LOAD_BALANCER_COUNT: '2',
      SLUICE_RESTART_DELAY_MS: '200',
      SLUICE_PARTITION_MESSAGES_MAX: String(PARTITION_MESSAGES_MAX),
    },
  })
  const ports = cluster
    .processes()
    .filter(({ kind }) => kind === 'load-balancer')
    .map(({ port }) => port)
  const api = new RetryOnceApi(ports)
  let plain: PlainReaders | undefined
  try {
    const load = await BackgroundLoad.start(api, TOPIC, { lanes: 0 })
    await load.addConsumer()
    plain = new PlainReaders(ports, TOPIC, await api.registerConsumer(TOPIC))
    const single = { paceMs: 5, knownBy: 'message-id' } as const
    load.addLanes(3, single)
    for (const key of ['key-1', 'key-2']) load.addLanes(1, { ...single, key })
    load.addLanes(2, { ...single, messagesPerCall: 5, knownBy: 'idempotency-key' })
    const stop = new AbortController()
    const registering = register(api, stop.signal)
    const kills = await killSerially(cluster, options, load, api.faults).finally(async () => {
      stop.abort()
      await Promise.all([registering, load.stop()])
    })
    const verdict = await checkLoad(load)
    const faults = [...api.faults, ...verdict.faults, ...(await plain.check(verdict.storedCount))]
    const { events } = withoutUnconfirmed(load.consumers[0]!, load.balancerCrashesMs)
    const delivered = events.filter(({ kind }) => kind === 'delivered').length
    return { kills, ...api.counts, messages: load.count, delivered, faults }
  } finally {
    await plain?.stop()
    api.close()
    await cluster.destroy()
  }
}

async function killSerially(
  cluster: Cluster,
  { rounds, everyMs }: KillManagersOptions,
  load: BackgroundLoad,
  faults: string[],
): Promise<number> {
  let kills = 0
  await delay(CLOCK_START_MS)
  for (let round = 0; round < rounds; round++) {
    const enough = load.count + MESSAGES_BEFORE_ROUND
    await delay(everyMs / 2)
    await load
      .progress(enough - load.count, RECOVERY_LIMIT_MS)
      .catch((error: unknown) => faults.push(messageOf(error)))
    const targets = ['write-manager', 'load-balancer'].map((kind) => cluster.process(kind, round % 2))
    for (const target of targets) cluster.kill(target)
    load.balancerCrashesMs.push(performance.now())
    kills += targets.length
    await delay(everyMs / 2)
    // Wait for the restarts before the next round, so that one process of each kind is always running.
    await Promise.all(targets.map((target) => untilReplaced(cluster, target))).catch((error: unknown) =>
      faults.push(messageOf(error)),
    )
  }
  return kills
}

async function untilReplaced(cluster: Cluster, killed: ClusterProcess): Promise<void> {
  const api = new Api(killed.port)
  try {
    await until(
      async () => {
        const now = cluster.processes().find(({ name }) => name === killed.name)
        return now !== undefined && now.pid !== killed.pid && (await api.get('/health/ready')).status === 200
      },
      RECOVERY_LIMIT_MS,
      () => `${killed.name} did not come back`,
    )
  } finally {
    api.close()
  }
}

async function register(api: RetryOnceApi, stop: AbortSignal): Promise<void> {
  while (!stop.aborted) {
    // The API records failures as faults.
    await api.registerProducer(TOPIC).catch(() => undefined)
    await api.registerConsumer(TOPIC).catch(() => undefined)
    await delay(200, stop).catch(() => undefined)
  }
}

export const killManagersCommand = new Command('kill-managers')
  .description(
    'kill write managers and load balancers, and check that one retry is enough, and that a reader needs none',
  )
  .option('--minutes <number>', 'length of the drill', parseDuration, 5)
  .option('--every <seconds>', 'time between kills', parseDuration, 10)
  .action(async ({ minutes, every }: { minutes: number; every: number }) => {
    const rounds = Math.ceil((minutes * 60) / every)
    const { faults, ...numbers } = await runKillManagers(LocalCluster.start, {
      rounds,
      everyMs: every * 1000,
    })
    console.log(JSON.stringify(numbers))
    conclude(faults)
  })
