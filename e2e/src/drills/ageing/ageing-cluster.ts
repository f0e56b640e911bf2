import { deepStrictEqual } from 'node:assert'
import { readFile } from 'node:fs/promises'
import path from 'node:path'
import { Sluice } from '@sluice/client'
import type { Closers } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import {
  CONSUMER_GROUP_HEARTBEAT,
  LIST_TRANSACTIONS,
  SASL_AUTHENTICATE,
  SASL_HANDSHAKE,
} from '@sluice/kafka-protocol'
import kafkajs from 'kafkajs'
import { sluice as runSluice } from '../../harness/command.js'
import { ExtraBroker } from '../../harness/extra-broker.js'
import { databaseUrl, inDatabase } from '../../harness/in-database.js'
import { WireClient } from '../../harness/kafka-wire-client.js'
import { LocalCluster } from '../../harness/local-cluster.js'
import { churn } from './churn.js'

const PERIOD_MS = 2000
const LIMIT_MS = 120_000
const MIB = 1024 * 1024

/** Shortens the periods and buffers that otherwise take hours or gigabytes to turn over. */
const SETTINGS = {
  SLUICE_READ_MANAGER_COUNT: '1',
  SLUICE_PRODUCER_DEAD_AFTER_MS: String(PERIOD_MS),
  SLUICE_CONSUMER_DEAD_AFTER_MS: String(PERIOD_MS),
  SLUICE_KAFKA_CONSUMER_SESSION_TIMEOUT_MS: String(PERIOD_MS),
  SLUICE_KAFKA_OFFSETS_RETENTION_MS: String(PERIOD_MS),
  SLUICE_KAFKA_TRANSACTIONAL_ID_RETENTION_MS: String(PERIOD_MS),
  SLUICE_POSTGRES_WAL_BYTES: String(64 * MIB),
  BROKER_LOG_SEGMENT_BYTES: String(4 * MIB),
  BROKER_RETENTION_CHECK_MS: '500',
  BROKER_RETENTION_ACKED_MS_MIN: '0',
}

/** The rows that the churn adds to each broker's database, and that must disappear. */
const LEFTOVERS = [
  "messages WHERE topic IN ('documents', 'events', 'jobs', 'jobs.dead', 'transfers')",
  "aborted_ranges JOIN partitions USING (group_id) WHERE topic <> 'audit'",
  'producer_transactions WHERE first_offset IS NOT NULL',
  "producers WHERE topic <> 'audit'",
  "consumers WHERE group_name IS NULL OR topic = 'prices'",
  "health_checks WHERE actor_type = 'producer' AND actor_id NOT IN (SELECT id FROM producers)",
  'consumer_cursors WHERE consumer_id NOT IN (SELECT id FROM consumers)',
  // A failure's mark outlasts its message by ten minutes, which no setting shortens.
  'job_outcomes WHERE (discarded, dropped, claimed) = (0, 0, 0)',
  'outcome_chunks',
  'consumer_leases WHERE consumer_id NOT IN (SELECT id FROM consumers)',
  "topics WHERE name LIKE 'round-%'",
  'partition_state WHERE group_id NOT IN (SELECT group_id FROM partitions)',
  "source_positions JOIN partitions USING (group_id) WHERE topic = 'prices'",
  // Like expired dedup keys, tickets remain for minutes, which no setting shortens.
  'held_keys WHERE ticket_of IS NULL',
  "scheduled WHERE topic = 'events'",
]

/** A cluster of three brokers with a little live data, in which everything else comes and goes. */
export class AgeingCluster {
  readonly #closers: Closers
  readonly #key: string
  readonly #auditLines: string[] = []
  #local: LocalCluster
  #sluice: Sluice
  #producerId: unknown
  #roundCount = 0

  private constructor(local: LocalCluster, key: string, closers: Closers) {
    this.#closers = closers
    this.#key = key
    this.#local = local
    this.#sluice = this.#connect()
  }

  static async start(closers: Closers): Promise<AgeingCluster> {
    const local = await LocalCluster.start({ env: SETTINGS, args: ['--access-control'] })
    closers.add('the cluster', () => local.destroy())
    const admin = new Sluice(`http://127.0.0.1:${local.port}`, {
      key: (await readFile(path.join(local.dataDirectory, 'admin.key'), 'utf8')).trim(),
    })
    // Unlike the directory's own key, this one is part of a backup.
    const { key } = await admin
      .request('POST', '/access-keys', { scopes: ['admin:*'] })
      .finally(() => admin.close())
    const cluster = new AgeingCluster(local, String(key), closers)
    await cluster.#createLiveData()
    return cluster
  }

  get local(): LocalCluster {
    return this.#local
  }

  async churn(size: number): Promise<void> {
    const kafka = new kafkajs.Kafka({
      brokers: this.#local.kafkaBrokers,
      sasl: { mechanism: 'plain', username: 'ageing', password: this.#key },
      connectionTimeout: 10_000,
      logLevel: kafkajs.logLevel.NOTHING,
    })
    await churn({
      sluice: this.#sluice,
      kafka,
      env: { ...process.env, SLUICE_URL: this.#url, SLUICE_KEY: this.#key },
      name: `round-${++this.#roundCount}`,
      size,
      audit: (line) => this.#audit(line),
    })
    await eventually(() => this.#abandonConsumers(size), LIMIT_MS)
    await this.#prune()
  }

  async expectNoLeftovers(): Promise<void> {
    await eventually(async () => {
      await this.#prune()
      deepStrictEqual((await Promise.all([1, 2, 3].map((id) => this.#leftoversOf(id)))).flat(), [])
      const { groups, kafka_groups } = await this.#sluice.request('GET', '/groups')
      deepStrictEqual([(groups as unknown[]).length, kafka_groups], [2, []])
      for (const address of this.#local.kafkaBrokers) await this.#expectNoTransactionalIds(address)
    }, LIMIT_MS)
  }

  async expectLiveData(): Promise<void> {
    await this.#audit(`check ${this.#auditLines.length}`)
    deepStrictEqual(await this.#textsOf('audit'), this.#auditLines)
    deepStrictEqual(await this.#textsOf('reports'), ['unfinished'])
    const { schedules } = await this.#sluice.request('GET', '/topics/reports/schedules')
    deepStrictEqual((schedules as unknown[]).length, 1)
  }

  async replaceBroker(): Promise<void> {
    const extra = await ExtraBroker.start(this.#local)
    this.#closers.add('the new broker', () => extra.stop())
    await this.#sluice.request('POST', '/broker', { host: '127.0.0.1', port: extra.port })
    await this.#sluice.request('DELETE', '/broker/3')
    await eventually(async () => {
      deepStrictEqual(
        (await this.#sluice.listBrokers()).map(({ id }) => id),
        [1, 2, 4],
      )
    }, LIMIT_MS)
  }

  /** Backs the cluster up, and continues with a single broker that is restored from the backup. */
  async restoreFromBackup(): Promise<void> {
    const { dataDirectory } = this.#local
    const backup = path.join(dataDirectory, 'backup')
    const { code, output } = await runSluice(['backup', '--url', this.#url, backup], dataDirectory, {
      SLUICE_KEY: this.#key,
    })
    if (code !== 0) throw new Error(`the backup failed:\n${output}`)
    const restored = await LocalCluster.start({ single: true, brokers: 1, backup, env: SETTINGS })
    this.#closers.add('the restored cluster', () => restored.destroy())
    this.#local = restored
    this.#sluice = this.#connect()
  }

  get #url(): string {
    return `http://127.0.0.1:${this.#local.port}`
  }

  #connect(): Sluice {
    const sluice = new Sluice(this.#url, { key: this.#key })
    this.#closers.add('the client', () => sluice.close())
    return sluice
  }

  async #createLiveData(): Promise<void> {
    const sluice = this.#sluice
    await sluice.request('PATCH', '/settings', { expire_after_ms: { ephemeral: 2 * PERIOD_MS } })
    for (const topic of ['documents', 'events', 'jobs.dead', 'transfers'])
      await sluice.createTopic(topic, { retentionMs: PERIOD_MS })
    for (const topic of ['jobs', 'reports'])
      await sluice.createTopic(topic, { retentionAckedMs: PERIOD_MS, dedupWindowMs: PERIOD_MS })
    await sluice.createTopic('prices', { compacted: true })
    await sluice.request('POST', '/consumer/register', { topic: 'reports', group: 'away', ack: 'each' })
    await sluice.publish('reports', 'unfinished')
    await sluice.schedule('reports', 'leap-day', { cron: '0 0 29 2 *' }, 'tick')
    this.#producerId = (await sluice.request('POST', '/producer/register', { topic: 'audit' }))['producer_id']
    await this.#audit('started')
  }

  async #audit(message: string): Promise<void> {
    await this.#sluice.request('POST', '/producer/produce', {
      topic: 'audit',
      producer_id: this.#producerId,
      message,
    })
    this.#auditLines.push(message)
  }

  async #prune(): Promise<void> {
    for (const filter of [{ type: 'producer' }, { type: 'consumer', include_groups: true }])
      await this.#sluice.request('POST', '/clients/delete', { ...filter, topic: 'prices' })
  }

  /** Joins new groups with the consumer protocol and new patterns, and never leaves. Only their coordinators accept. */
  async #abandonConsumers(count: number): Promise<void> {
    const joined = new Set<string>()
    for (const address of this.#local.kafkaBrokers)
      await this.#withKafka(address, async (client) => {
        for (let index = 0; index < count; index++) {
          const groupId = `consumers-${this.#roundCount}-${index}`
          const { errorCode } = await client.send(CONSUMER_GROUP_HEARTBEAT, 1, {
            groupId,
            memberId: groupId,
            rebalanceTimeoutMs: PERIOD_MS,
            subscribedTopicRegex: `audit|${groupId}`,
          })
          if (errorCode === 0) joined.add(groupId)
        }
      })
    deepStrictEqual(joined.size, count)
  }

  #expectNoTransactionalIds(address: string): Promise<void> {
    return this.#withKafka(address, async (client) => {
      const { errorCode, transactionStates } = await client.send(LIST_TRANSACTIONS, 1, {})
      deepStrictEqual([errorCode, transactionStates.length], [0, 0])
    })
  }

  async #withKafka(address: string, use: (client: WireClient) => Promise<void>): Promise<void> {
    const client = await WireClient.open(address)
    try {
      await client.send(SASL_HANDSHAKE, 1, { mechanism: 'PLAIN' })
      await client.send(SASL_AUTHENTICATE, 2, { authBytes: Buffer.from(`\0ageing\0${this.#key}`) })
      await use(client)
    } finally {
      client.socket.destroy()
    }
  }

  #leftoversOf(brokerId: number): Promise<readonly string[]> {
    return inDatabase(databaseUrl(this.#local, brokerId), async (client) => {
      const found: string[] = []
      for (const rows of LEFTOVERS)
        if ((await client.query(`SELECT FROM ${rows} LIMIT 1`)).rowCount !== 0)
          found.push(`broker ${brokerId}: ${rows}`)
      return found
    })
  }

  async #textsOf(topic: string): Promise<readonly string[]> {
    const texts: string[] = []
    for await (const { text } of this.#sluice.subscribe(topic, { follow: false })) texts.push(text)
    return texts
  }
}
