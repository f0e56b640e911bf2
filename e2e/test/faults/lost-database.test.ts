import { readFile } from 'node:fs/promises'
import path from 'node:path'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { Api } from '../../src/harness/api.js'
import { acknowledgedInEachDatabase } from '../../src/checks/databases.js'
import { FAULT_SETTINGS } from '../../src/harness/fault-settings.js'
import { databaseUrl, inDatabase } from '../../src/harness/in-database.js'
import { LocalCluster, until } from '../../src/index.js'
import type { ClusterProcess } from '../../src/harness/local-cluster.js'

let cluster: LocalCluster
let load: Load

beforeAll(async () => {
  cluster = await LocalCluster.start({ env: FAULT_SETTINGS })
  load = await Load.start()
})

afterAll(() => cluster.destroy())

const TOPIC = 'kept'
const BATCH = 50

interface PartitionStatus {
  readonly name: string
  readonly role: string
  readonly materialised: number
  readonly end: number
  readonly applied: number
  readonly compacted: number
}

async function statusOf(broker: ClusterProcess): Promise<Record<string, unknown>> {
  const api = new Api(broker.port)
  try {
    return await api.must('GET', '/status')
  } finally {
    api.close()
  }
}

const partitionsOf = (status: Record<string, unknown>): PartitionStatus[] =>
  status['partitions'] as PartitionStatus[]

const brokersOf = (): readonly ClusterProcess[] => cluster.processes().filter(({ kind }) => kind === 'broker')

/** Waits until all messages are flushed, and truncated from every log. */
async function settled(): Promise<void> {
  await until(
    async () => {
      const all = await Promise.all(brokersOf().map(statusOf))
      return all.every(
        (status) =>
          partitionsOf(status).length === 2 &&
          partitionsOf(status).every(
            ({ materialised, end, applied, compacted }) => materialised === end && compacted === applied,
          ),
      )
    },
    60_000,
    () => 'the logs are not compacted',
  )
}

async function whole(broker: ClusterProcess): Promise<void> {
  await until(
    async () => {
      const status = await statusOf(brokersOf().find(({ id }) => id === broker.id)!)
      return status['database'] === 'ok' && partitionsOf(status).length === 2
    },
    60_000,
    () => `the database of broker ${broker.id} is not whole`,
  )
}

/** Returns a function that reads what the broker logs from now on. */
async function followLog({ id }: ClusterProcess): Promise<() => Promise<string>> {
  const read = (): Promise<string> =>
    readFile(path.join(cluster.dataDirectory, 'logs', `broker-${id}.log`), 'utf8')
  const { length } = await read()
  return async () => (await read()).slice(length)
}

class Load {
  readonly #producer: number
  readonly #consumer: number
  readonly #read: number[][] = [[], []]
  produced = 0

  private constructor(producer: number, consumer: number) {
    this.#producer = producer
    this.#consumer = consumer
  }

  static async start(): Promise<Load> {
    await cluster.api.must('POST', '/topics', { topic_name: TOPIC, partitions: 2 })
    return new Load(await cluster.api.registerProducer(TOPIC), await cluster.api.registerConsumer(TOPIC))
  }

  async produce(batches: number): Promise<void> {
    for (let i = 0; i < batches; i++) {
      await cluster.api.must('POST', '/producer/produce', {
        producer_id: this.#producer,
        topic_name: TOPIC,
        messages: Array.from({ length: BATCH }, (_, j) => `m${this.produced + j}`),
      })
      this.produced += BATCH
    }
  }

  async consume(count: number): Promise<void> {
    let left = count
    while (left > 0) {
      const body = await cluster.api.must('POST', '/consumer/consume', {
        consumer_id: this.#consumer,
        topic_name: TOPIC,
        max_messages: left,
      })
      expect(body).not.toHaveProperty('skipped')
      const messages = body['messages'] as { partition: string; offset: number }[]
      expect(messages.length).toBeGreaterThan(0)
      for (const { partition, offset } of messages) {
        const read = this.#read[Number(partition.at(-1)) - 1]!
        expect(offset).toBe(read.length)
        read.push(offset)
      }
      left -= messages.length
    }
  }

  async drain(): Promise<void> {
    await this.consume(this.produced - this.#read.flat().length)
    expect(this.#read.flat()).toHaveLength(this.produced)
  }
}

test('a running broker detects a dropped database, and rebuilds it from the other brokers', async () => {
  await load.produce(20)
  await load.consume(300)
  await settled()
  const broker = await cluster.leaderOf('kept.1')
  const logged = await followLog(broker)
  await inDatabase(cluster.postgresUrl, (client) =>
    client.query(`DROP DATABASE sluice_broker_${broker.id} WITH (FORCE)`),
  )
  await until(
    async () => (await logged()).includes('the database has lost data'),
    60_000,
    () => 'the loss is not noticed',
  )
  await load.produce(5)
  await whole(broker)
  await acknowledgedInEachDatabase(cluster, [TOPIC], load.produced)
  await until(
    () =>
      inDatabase(databaseUrl(cluster, broker.id), async (client) => {
        const { rows } = await client.query<{ count: string }>('SELECT count(*) FROM topics')
        return rows[0]!.count === '1'
      }),
    60_000,
    () => 'the metadata is not written anew',
  )
  await load.produce(5)
  await load.drain()
})

const TABLES = [
  'batch_slices',
  'partition_state',
  'batch_ranges',
  'record_batches',
  'consumer_cursors',
  'consumer_leases',
  'job_outcomes',
  'outcome_chunks',
  'producer_sequences',
  'fenced_keys',
  'dedup_keys',
  'held_keys',
  'job_tickets',
  'source_positions',
  'priority_spans',
  'producer_transactions',
  'aborted_ranges',
]

test('a broker whose database came back from an old backup, without metadata, starts from the other brokers', async () => {
  await load.produce(10)
  await settled()
  const broker = brokersOf().at(-1)!
  const url = databaseUrl(cluster, broker.id)
  await inDatabase(url, async (client) => {
    await client.query('CREATE SCHEMA backup')
    for (const table of TABLES) await client.query(`CREATE TABLE backup.${table} AS SELECT * FROM ${table}`)
  })
  await load.produce(10)
  await load.consume(200)
  // Enough changes that the metadata is read from its snapshot instead of its log.
  for (let i = 0; i < 1200; i += 50)
    await Promise.all(Array.from({ length: 50 }, () => cluster.api.registerProducer(TOPIC)))
  await settled()
  await until(
    async () => {
      const { metadata, log } = (await statusOf(broker)) as {
        metadata: { compacted: number }
        log: { lastLsn: number; durableLsn: number }
      }
      // The truncation must be durable, or the log would be complete after the restart and nothing would be copied.
      return metadata.compacted > 0 && log.lastLsn === log.durableLsn
    },
    60_000,
    () => 'the log of the metadata is not compacted',
  )
  const logged = await followLog(broker)
  await cluster.whileDown(broker, () =>
    inDatabase(url, async (client) => {
      await client.query('BEGIN')
      await client.query(
        `TRUNCATE ${TABLES.join(', ')}, metadata_state, metadata_snapshot_chunks, topics, partitions`,
      )
      for (const table of TABLES) await client.query(`INSERT INTO ${table} SELECT * FROM backup.${table}`)
      await client.query('COMMIT')
    }),
  )
  await until(
    () => brokersOf().some(({ id, pid }) => id === broker.id && pid !== broker.pid),
    60_000,
    () => 'the broker is not started again',
  )
  await load.produce(5)
  await whole(broker)
  await acknowledgedInEachDatabase(cluster, [TOPIC], load.produced)
  const log = await logged()
  expect(log).toContain('the database has lost data')
  expect(log).toContain('restored the metadata in the database')
  // The broker must lead again, and serve what it copied.
  for (const other of brokersOf().filter(({ id }) => id !== broker.id)) {
    const all = await statusOf(brokersOf().find(({ id }) => id === broker.id)!)
    if (partitionsOf(all).some(({ role }) => role === 'leader')) break
    cluster.kill(other)
    await until(
      () => brokersOf().some(({ id, pid }) => id === other.id && pid !== other.pid),
      60_000,
      () => 'a broker is not started again',
    )
    // With two brokers down, there would be no majority.
    await whole(other)
  }
  await load.produce(5)
  await load.drain()
})
