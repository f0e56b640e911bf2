import { LocalCluster, until } from '@sluice/e2e'
import { delay } from '@sluice/foundation'
import {
  type BrokerProcess,
  databaseUrl,
  findCluster,
  type PartitionStatus,
  partitionsOf,
  type RunningCluster,
} from './cluster.js'
import { type FedTopic, withTopic } from './fed-topic.js'
import { Feed } from './feed.js'
import { readDatabase } from './read-database.js'
import { sized } from '../smoke.js'

export interface CatchUpOptions {
  /** How the broker catches up: from the other brokers' logs, or from a snapshot because those logs were truncated. */
  readonly by: 'log' | 'snapshot'
  /** The number of messages published while the broker is down. */
  readonly missed: number
  /** The offered load throughout the run, in msg/s. */
  readonly rate: number
  readonly batchMessages: number
  readonly messageBytes: number
  readonly partitions: number
  readonly signal: AbortSignal
}

export interface CatchUpResult {
  /** The time from the broker's restart until it has caught up. */
  readonly seconds: number
  /** The throughput in msg/s while all brokers are up. `rateDuring` is measured during catch-up. */
  readonly rateBefore: number
  readonly rateDuring: number
  readonly missed: number
  /** The number of messages in the broker's database at the end. */
  readonly stored: number
  readonly acknowledged: number
  readonly failed: number
}

const WARM_UP_MS = sized(5000, 0)
const MEASURED_MS = sized(10_000, 1000)
const LOOK_MS = 100
/** The normal lag of a healthy broker's database. */
const BEHIND_MS_MAX = 1000
const LIMIT_MS = 180_000
/**
 * A log that is too short for the missed messages, but long enough for those that arrive during a snapshot transfer.
 */
const SHORT_LOG = { BROKER_LOG_SEGMENT_BYTES: String(1024 ** 2), BROKER_LOG_BYTES: String(8 * 1024 ** 2) }

/**
 * Starts a cluster under continuous load, kills a broker, and restarts it once it has missed enough messages. Measures
 * how long its database takes to catch up.
 */
export async function measureCatchUp(options: CatchUpOptions): Promise<CatchUpResult> {
  const local = await LocalCluster.start(options.by === 'snapshot' ? { env: SHORT_LOG } : {})
  try {
    const cluster = findCluster(local.dataDirectory)
    return await withTopic(cluster, options.partitions, async (topic) => {
      const { groupIds } = topic
      const feed = new Feed(topic.client, { groupIds, ...options })
      const fed = feed.run()
      try {
        return await measure({ local, cluster, topic, feed, fed, options })
      } finally {
        feed.stop()
        await fed
      }
    })
  } finally {
    await local.destroy()
  }
}

async function measure(run: {
  readonly local: LocalCluster
  readonly cluster: RunningCluster
  readonly topic: FedTopic
  readonly feed: Feed
  readonly fed: Promise<void>
  readonly options: CatchUpOptions
}): Promise<CatchUpResult> {
  const { local, cluster, feed, fed, options } = run
  const { signal } = options
  const { topic, groupIds } = run.topic
  const away = cluster.brokers.at(-1)!
  const others = cluster.brokers.filter((broker) => broker !== away)
  await delay(WARM_UP_MS, signal)
  const before = await paceOf(feed, () => delay(MEASURED_MS, signal))

  const atKill = feed.acknowledged
  const left = await partitionsOf(away.port, topic)
  // Pause the supervisor, which would otherwise restart the broker immediately.
  process.kill(local.supervisorPid, 'SIGSTOP')
  try {
    process.kill(away.pid, 'SIGKILL')
    await reached(
      'the broker to miss enough messages',
      signal,
      () => feed.acknowledged >= atKill + options.missed,
    )
    if (options.by === 'snapshot')
      await reached('the logs to be truncated', signal, async () =>
        isLogGone(left, await statuses(others, topic)),
      )
  } finally {
    process.kill(local.supervisorPid, 'SIGCONT')
  }

  const missed = feed.acknowledged - atKill
  const during = await paceOf(feed, () => caughtUp(away, others, topic, signal))
  feed.stop()
  await fed
  await reached('the broker to flush all messages', signal, async () => {
    const own = await partitionsOf(away.port, topic)
    const stored = own.reduce((sum, { materialised }) => sum + materialised, 0)
    return stored >= feed.acknowledged && own.every(({ materialised, end }) => materialised === end)
  })
  const read = await readDatabase(databaseUrl(cluster, away.id), groupIds, Number.POSITIVE_INFINITY)
  const { acknowledged, failed } = feed
  return {
    seconds: during.seconds,
    rateBefore: before.perSecond,
    rateDuring: during.perSecond,
    missed,
    stored: read.messages,
    acknowledged,
    failed,
  }
}

async function paceOf(
  feed: Feed,
  wait: () => Promise<unknown>,
): Promise<{ readonly seconds: number; readonly perSecond: number }> {
  const began = performance.now()
  const first = feed.acknowledged
  await wait()
  const seconds = (performance.now() - began) / 1000
  return { seconds, perSecond: (feed.acknowledged - first) / seconds }
}

/** Resolves when the broker's database has reached the other brokers' recent end offset in every partition. */
async function caughtUp(
  away: BrokerProcess,
  others: readonly BrokerProcess[],
  topic: string,
  signal: AbortSignal,
): Promise<void> {
  let seen: { readonly at: number; readonly ends: ReadonlyMap<string, number> }[] = []
  await reached('the broker to catch up', signal, async () => {
    seen.push({ at: performance.now(), ends: endsOf(await statuses(others, topic)) })
    const due = seen.findLast(({ at }) => at < performance.now() - BEHIND_MS_MAX)
    if (due === undefined) return false
    seen = seen.filter(({ at }) => at >= due.at)
    const own = new Map((await partitionsOf(away.port, topic)).map((one) => [one.name, one.materialised]))
    return [...due.ends].every(([name, end]) => (own.get(name) ?? 0) >= end)
  })
}

async function statuses(
  brokers: readonly BrokerProcess[],
  topic: string,
): Promise<readonly PartitionStatus[]> {
  return (await Promise.all(brokers.map(({ port }) => partitionsOf(port, topic)))).flat()
}

function endsOf(all: readonly PartitionStatus[]): ReadonlyMap<string, number> {
  const ends = new Map<string, number>()
  for (const { name, end } of all) ends.set(name, Math.max(ends.get(name) ?? 0, end))
  return ends
}

/** Returns true once every remaining log has been truncated past the killed broker's position. */
function isLogGone(left: readonly PartitionStatus[], now: readonly PartitionStatus[]): boolean {
  const applied = new Map(left.map((one) => [one.name, one.applied]))
  return now.every(({ name, compacted }) => compacted > (applied.get(name) ?? 0))
}

async function reached(
  what: string,
  signal: AbortSignal,
  probe: () => boolean | Promise<boolean>,
): Promise<void> {
  await until(
    async () => {
      await delay(LOOK_MS)
      return signal.aborted || probe()
    },
    LIMIT_MS,
    () => `timed out after ${LIMIT_MS / 1000} s waiting for ${what}`,
  )
  signal.throwIfAborted()
}
