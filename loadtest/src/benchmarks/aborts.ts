import { randomBytes } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import {
  databaseUrl,
  fetchCommitted,
  inDatabase,
  KafkaRouter,
  LocalCluster,
  TransactionalProducer,
} from '@sluice/e2e'
import { delay, invariant } from '@sluice/foundation'
import { reportGoal } from '../goal.js'
import { print } from '../output.js'
import type { RunContext } from '../runner.js'
import { sized } from '../smoke.js'

const PARTITION = { topic: 'orders', index: 0 }
const TIMEOUT_MS = 900_000
const ABORTS_PER_COMMIT = sized(1000, 10)
const VALUE_BYTES = 1000
/** The newest aborts are retained, and PostgreSQL keeps some space for reuse. */
const LEFT_MB_MAX = 100
const RECLAIM_SECONDS_MAX = 180

interface Flags {
  readonly aborts: number
  readonly producers: number
}

export async function run(flags: Flags, { closers, signal }: RunContext): Promise<boolean> {
  const cluster = await LocalCluster.start({ brokers: 1, single: true })
  closers.add('the cluster', () => cluster.destroy())
  const closed = new AbortController()
  closers.add('the producers', () => closed.abort())
  const router = (): KafkaRouter =>
    new KafkaRouter(cluster.kafkaBrokers, AbortSignal.any([signal, closed.signal]))
  await cluster.api.must('POST', '/topics', { topic_name: PARTITION.topic })
  const before = await usageOf(cluster)
  const committed = new Map<number, string>()
  const commit = async (producer: TransactionalProducer, value: string): Promise<void> => {
    committed.set(await producer.send(PARTITION, [{ value }]), value)
    await producer.end('commit')
  }

  const startedMs = performance.now()
  const value = randomBytes(VALUE_BYTES / 2).toString('hex')
  let count = 0
  await Promise.all(
    Array.from({ length: flags.producers }, async (_, i) => {
      const producer = await TransactionalProducer.open(router(), `producer-${i}`, TIMEOUT_MS)
      while (count < flags.aborts) {
        const number = ++count
        await producer.send(PARTITION, [{ value }])
        await producer.end('abort')
        if (number % ABORTS_PER_COMMIT === 0) await commit(producer, `committed ${number}`)
        if (number % 100_000 === 0) await report(`${number} aborts in ${secondsSince(startedMs)} s`)
      }
      producer.close()
    }),
  )

  const restartedMs = performance.now()
  await cluster.down()
  await cluster.up()
  await commit(await TransactionalProducer.open(router(), 'restarted', TIMEOUT_MS), 'after the restart')
  await report(`Restarted and committed in ${secondsSince(restartedMs)} s`)
  const expected = [...committed].sort(([a], [b]) => a - b).map(([, one]) => one)
  invariant(
    isDeepStrictEqual(await readAll(router()), expected),
    'a consumer reads exactly the committed messages',
  )

  const isReclaimed = async (): Promise<boolean> => (await usageOf(cluster)).mb - before.mb < LEFT_MB_MAX
  for (let i = 0; i < RECLAIM_SECONDS_MAX && !(await isReclaimed()); i++) await delay(1000, signal)
  await report(`After ${(flags.aborts * VALUE_BYTES) / 1e6} MB of aborted values`)
  print(`The goal is a growth of under ${LEFT_MB_MAX} MB.`)
  reportGoal(await isReclaimed())
  return true

  async function report(step: string): Promise<void> {
    const { mb, ranges } = await usageOf(cluster)
    print(`${step}: ${ranges} aborted ranges, and the database has grown by ${Math.round(mb - before.mb)} MB`)
  }
}

async function usageOf(cluster: LocalCluster): Promise<{ readonly mb: number; readonly ranges: number }> {
  const { rows } = await inDatabase(databaseUrl(cluster, 1), (client) =>
    client.query<{ mb: number; ranges: number }>(
      'SELECT pg_database_size(current_database()) / 1e6::float8 AS mb, count(*)::integer AS ranges FROM aborted_ranges',
    ),
  )
  return rows[0]!
}

async function readAll(router: KafkaRouter): Promise<readonly string[]> {
  const values: string[] = []
  for (let offset = 0; ;) {
    const { messages, nextOffset } = await fetchCommitted(router, { ...PARTITION, offset }, 0)
    if (nextOffset === offset) return values
    values.push(...messages.map(({ value }) => value))
    offset = nextOffset
  }
}

function secondsSince(startedMs: number): string {
  return ((performance.now() - startedMs) / 1000).toFixed(1)
}
