import { Sluice } from '@sluice/client'
import { databaseUrl, inDatabase, LocalCluster } from '@sluice/e2e'
import { reportGoal } from '../goal.js'
import { print } from '../output.js'
import { peakMbOf } from '../peak-memory.js'
import type { RunContext } from '../runner.js'

const TOPIC = 'discarded'
const RETENTION_MS = 1000
const ROUNDS = 8
const PUBLISHED_TOGETHER = 10_000
/** How much the peak memory and the database may grow in the second half of the rounds. */
const GROWTH_MAX = 1.25

interface Usage {
  readonly peakMb: number
  readonly databaseMb: number
  readonly markRows: number
}

/** Discards jobs with their acks under a short retention, and reports whether memory and disk use stay level. */
export async function discardWithAcks(count: number, { closers, signal }: RunContext): Promise<boolean> {
  const env = { BROKER_RETENTION_ACKED_MS_MIN: '0', BROKER_RETENTION_CHECK_MS: String(RETENTION_MS) }
  const cluster = await LocalCluster.start({ single: true, brokers: 1, env })
  closers.add('the cluster', () => cluster.destroy())
  const sluice = new Sluice(`http://127.0.0.1:${cluster.port}`)
  closers.add('the client', () => sluice.close({ timeoutMs: 0 }))
  await sluice.queue(TOPIC).create({ retentionAckedMs: RETENTION_MS })
  const runRound = async (discard: boolean): Promise<string> => {
    const startedMs = performance.now()
    const jobs = Math.ceil(count / ROUNDS)
    for (let left = jobs; left > 0; left -= PUBLISHED_TOGETHER) {
      signal.throwIfAborted()
      await runJobs(sluice, Math.min(left, PUBLISHED_TOGETHER), discard)
    }
    return `${Math.round((1000 * jobs) / (performance.now() - startedMs))} jobs/s`
  }
  const usages: Usage[] = []
  for (let round = 1; round <= ROUNDS; round++) {
    const rate = await runRound(true)
    const usage = await usageOf(cluster)
    usages.push(usage)
    print(
      `Discarded with their acks, round ${round}: ${rate}, peak memory ${usage.peakMb} MB, database ${usage.databaseMb} MB, ${usage.markRows} rows of marks`,
    )
  }
  const isLevel = (name: keyof Usage): boolean =>
    usages.at(-1)![name] <= GROWTH_MAX * Math.max(...usages.slice(0, ROUNDS / 2).map((usage) => usage[name]))
  reportGoal(isLevel('peakMb') && isLevel('databaseMb'))
  const { completed } = await sluice.countJobs(TOPIC)
  print(`With stored results instead: ${await runRound(false)}`)
  return completed.count === 0
}

async function runJobs(sluice: Sluice, count: number, discard: boolean): Promise<void> {
  await sluice.publishAll(
    TOPIC,
    Array.from({ length: count }, (_, n) => ({ value: String(n) })),
  )
  const drained = new AbortController()
  let left = count
  await sluice.work(TOPIC, { concurrency: 1000, signal: drained.signal }, (message) => {
    message.ack({ result: message.offset, discard })
    if (--left === 0) drained.abort()
  })
}

async function usageOf(cluster: LocalCluster): Promise<Usage> {
  const { rows } = await inDatabase(databaseUrl(cluster, 1), (client) =>
    client.query<Omit<Usage, 'peakMb'>>(
      'SELECT (pg_database_size(current_database()) / 1e6)::integer AS "databaseMb", count(*)::integer AS "markRows" FROM job_outcomes',
    ),
  )
  return { ...rows[0]!, peakMb: peakMbOf({ pid: cluster.supervisorPid }) }
}
