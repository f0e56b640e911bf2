import { expect, test } from '@jest/globals'
import { until } from '@sluice/foundation/testing'
import { sluice } from '../command.js'
import type { StoredRow } from '../../../src/simulation/supervised-cluster.js'
import { cluster, useCluster } from '../fixture.js'

const LIMIT_MS = 120_000
const TOPIC = 'table'
const KEYS = 10
const PER_REQUEST = 50
/** Messages are compacted when they are ten minutes old. */
const LATER_MS = 11 * 60_000

function rowsOf(broker: number): readonly StoredRow[] {
  return cluster.storedMessages(broker, TOPIC).get(`${TOPIC}.1`) ?? []
}

async function replicasOf(): Promise<readonly number[]> {
  return (await cluster.replicas()).get(`${TOPIC}.1`) ?? []
}

async function readAll(): Promise<readonly StoredRow[]> {
  const { api } = cluster
  const call = { consumer_id: await api.registerConsumer(TOPIC), topic_name: TOPIC, max_messages: 100 }
  const read: StoredRow[] = []
  for (;;) {
    const { messages } = await api.must('POST', '/consumer/consume', call)
    const some = messages as { readonly offset: number; readonly key: string; readonly message: string }[]
    if (some.length === 0) return read
    read.push(...some.map(({ offset, key, message }) => ({ offset, key, value: message })))
  }
}

useCluster({
  brokers: 4,
  env: {
    BROKER_RETENTION_CHECK_MS: '200',
    // The consumer must read the compacted batches, not the original ones in memory.
    BROKER_RECENT_BYTES: '0',
    // The clock jump in this test must not make clients or brokers look dead.
    SLUICE_DEAD_AFTER_MS: '3600000',
  },
})

test('the newest message of every key survives compaction while brokers crash, restart and join', async () => {
  const { api } = cluster
  await api.must('POST', '/topics', { topic_name: TOPIC, partitions: 1, retention_by_key: true })
  const producer = await api.registerProducer(TOPIC)
  const newest = new Map<string, string>()
  let count = 0
  const update = async (calls: number): Promise<void> => {
    for (let call = 0; call < calls; call++) {
      const messages = Array.from({ length: PER_REQUEST }, (_, i) => ({
        key: `k${(count + i) % KEYS}`,
        message: String(count + i),
      }))
      await api.must('POST', '/producer/produce', { producer_id: producer, topic_name: TOPIC, messages })
      for (const { key, message } of messages) newest.set(key, message)
      count += PER_REQUEST
    }
  }
  /** The replicas must agree, and keep less than half of the messages. */
  const compacted = (most: number): Promise<void> => {
    let found: readonly (readonly StoredRow[])[] = []
    return until(
      async () => {
        const replicas = await replicasOf()
        found = replicas.map((id) => rowsOf(id))
        const [first] = found
        const isSame = found.every((rows) => JSON.stringify(rows) === JSON.stringify(first))
        return found.length === 3 && isSame && first!.length <= most
      },
      LIMIT_MS,
      () => `the replicas have ${found.map((rows) => rows.length).join(', ')} messages of ${count}`,
    )
  }

  await update(60)
  for (const service of cluster.simulated.services) service.clockOffsetMs = LATER_MS
  // A cluster on one host accepts a jump at once only when it starts.
  await cluster.down()
  await cluster.up()
  // A follower dies before anything is compacted, and the leader while it compacts.
  const leader = await cluster.leaderOf(`${TOPIC}.1`)
  const replicas = await replicasOf()
  const follower = cluster
    .processes()
    .find(({ kind, id }) => kind === 'broker' && id !== leader.id && replicas.includes(id))!
  cluster.kill(follower)
  await update(20)
  await until(
    () => rowsOf(leader.id).length < count / 2,
    LIMIT_MS,
    () => 'nothing is compacted',
  )
  cluster.kill(leader)
  await update(20)
  await compacted(count / 2)

  // A new broker copies the compacted partition.
  expect((await api.raw('DELETE', `/broker/${follower.id}`, undefined)).status).toBe(200)
  await until(
    async () => !(await replicasOf()).includes(follower.id),
    LIMIT_MS,
    () => `broker ${follower.id} keeps its replica`,
  )
  await update(1)
  await compacted(count / 2)

  const read = await readAll()
  expect(read.length).toBeLessThanOrEqual(count / 2 + PER_REQUEST)
  const offsets = read.map(({ offset }) => offset)
  expect(offsets.map(String)).toEqual(read.map(({ value }) => value))
  expect(offsets).toEqual([...new Set(offsets)].sort((a, b) => a - b))
  expect(new Map(read.map(({ key, value }) => [key, value]))).toEqual(newest)
  // Compaction continues while the consumer reads. It may get more than what stays stored, but never less.
  let passedOver: readonly StoredRow[] = []
  await until(
    async () => {
      const stored = rowsOf((await replicasOf())[0]!)
      passedOver = stored.filter(({ offset }) => !offsets.includes(offset))
      return passedOver.length === 0
    },
    LIMIT_MS,
    () => `the consumer did not get ${JSON.stringify(passedOver)}`,
  )
  const addresses = (await replicasOf()).map((id) => `127.0.0.1:${cluster.simulated.brokers[id - 1]!.port}`)
  expect(await sluice(['verify', '--broker', ...addresses], cluster)).toMatchObject({ code: 0 })
})
