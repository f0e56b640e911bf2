import { Sluice } from '@sluice/client'
import { databaseUrl, inDatabase, LocalCluster } from '@sluice/e2e'
import { Closers, delay, invariant, median } from '@sluice/foundation'
import { toGroupId } from '@sluice/domain'
import { processorMs } from '../cpu-meter.js'
import { inParallel } from '../in-parallel.js'
import { readDatabase } from './read-database.js'

const TOPIC = 'orders'
const POLL_MS = 250
const WAIT_MS = 600_000
const READ_ROUNDS = 5
/** The first slice counts as waiting before the broker has looked at it. */
const IS_FINISHED = `
  SELECT FROM batch_slices
  WHERE (slice = 0 OR coalesce(closed_at, filled_at) IS NOT NULL) AND skipped_bytes IS NULL HAVING count(*) = 0`

export interface DiskLoad {
  readonly count: number
  /** With 1, every message gets a batch of its own. */
  readonly inFlight: number
  readonly bodyOf: (sequence: number) => string
  readonly port?: number | undefined
}

interface DiskUsage {
  /** The size of the slices, with their indexes and TOAST tables, per byte of message values. */
  readonly ratio: number
  /** How fast the broker's reader returns the whole topic, as the median of several rounds. */
  readonly readMbPerSecond: number
}

export interface DiskResult {
  readonly before: DiskUsage
  readonly after: DiskUsage
  /** The CPU time of the broker and PostgreSQL while they compress. */
  readonly cpuMsPerMb: number
}

/** Fills a new cluster without background compression, and restarts it with that. */
export async function measureDisk(load: DiskLoad, signal: AbortSignal): Promise<DiskResult> {
  const closers = new Closers()
  try {
    const env = {
      BROKER_COMPRESSION_CPU_PERCENT: '0',
      BROKER_COMPRESS_AFTER_MS: '1000',
      BROKER_RETENTION_CHECK_MS: '500',
    }
    const { port, count } = load
    const cluster = await LocalCluster.start({ brokers: 1, single: true, env, ...(port && { port }) })
    closers.add('the cluster', () => cluster.destroy())
    const bytes = await publish(cluster, load)
    await until(cluster, `SELECT FROM partition_state HAVING sum(next_offset) >= ${count}`, signal)
    const before = await usageOf(cluster, { count, bytes })
    await cluster.down()
    env.BROKER_COMPRESSION_CPU_PERCENT = '100'
    await cluster.up()
    const startMs = processorMs(cluster.supervisorPid)
    await until(cluster, IS_FINISHED, signal)
    const cpuMsPerMb = (processorMs(cluster.supervisorPid) - startMs) / (bytes / 1e6)
    return { before, after: await usageOf(cluster, { count, bytes }), cpuMsPerMb }
  } finally {
    await closers.closeAll()
  }
}

/** Returns the total size of the values. */
async function publish(cluster: LocalCluster, { count, inFlight, bodyOf }: DiskLoad): Promise<number> {
  const sluice = new Sluice(`http://127.0.0.1:${cluster.port}`)
  let bytes = 0
  try {
    await sluice.createTopic(TOPIC, { partitions: 1, growth: 'off' })
    await inParallel(count, inFlight, async (sequence) => {
      const body = bodyOf(sequence)
      bytes += Buffer.byteLength(body)
      await sluice.publish(TOPIC, body)
    })
  } finally {
    await sluice.close()
  }
  return bytes
}

async function usageOf(
  cluster: LocalCluster,
  { count, bytes }: { readonly count: number; readonly bytes: number },
): Promise<DiskUsage> {
  const url = databaseUrl(cluster, 1)
  const { rows } = await inDatabase(url, (client) =>
    client.query<{ size: number; id: number }>(`
      SELECT sum(pg_total_relation_size(inhrelid))::float8 AS size,
        (SELECT group_id FROM partition_state WHERE topic = '${TOPIC}') AS id
      FROM pg_inherits WHERE inhparent = 'record_batches'::regclass`),
  )
  const { size, id } = rows[0]!
  const rates: number[] = []
  while (rates.length < READ_ROUNDS) {
    const { messages, perSecond } = await readDatabase(url, [toGroupId(id)], Infinity)
    invariant(messages === count, 'every message is read once')
    rates.push((perSecond * bytes) / count / 1e6)
  }
  return { ratio: size / bytes, readMbPerSecond: median(rates) }
}

/** Waits until the query returns a row. */
function until(cluster: LocalCluster, query: string, signal: AbortSignal): Promise<void> {
  return inDatabase(databaseUrl(cluster, 1), async (client) => {
    const limit = AbortSignal.any([signal, AbortSignal.timeout(WAIT_MS)])
    while ((await client.query(query)).rowCount === 0) await delay(POLL_MS, limit)
  })
}
