import { afterEach, expect, test } from '@jest/globals'
import { type StubServer, startNtpStub } from '../../../libs/service/test/ntp-stub.js'
import { sluice } from '../../src/harness/command.js'
import { databaseUrl, inDatabase } from '../../src/harness/in-database.js'
import { LocalCluster, until } from '../../src/index.js'

const TOPIC = 'events'
const COUNT = 60
const AGE_MS = 600_000
const BROKERS = [1, 2, 3]

let cluster: LocalCluster | undefined
let time: StubServer | undefined

afterEach(async () => {
  await cluster?.destroy()
  await time?.close()
})

test('a leader that crashes between committing and flushing a joined batch changes no message', async () => {
  let laterMs = 0
  time = await startNtpStub(() => laterMs)
  const running = (cluster = await LocalCluster.start({
    env: {
      BROKER_JOIN_BATCHES_AFTER_MS: String(AGE_MS),
      BROKER_RETENTION_CHECK_MS: '200',
      // The clock jump must not make clients or brokers look dead.
      SLUICE_DEAD_AFTER_MS: '3600000',
      SLUICE_NTP_SERVERS: `${time.host}:${time.port}`,
      SLUICE_NTP_INTERVAL_MS: '16000',
    },
  }))
  const { api, dataDirectory } = running
  await api.must('POST', '/topics', { topic_name: TOPIC, partitions: 1, dedup_window_ms: 86_400_000 })
  const producer = { producer_id: await api.registerProducer(TOPIC), topic_name: TOPIC }
  const publish = async (from: number): Promise<void> => {
    for (let i = from; i < from + COUNT; i++) {
      const messages = [{ key: `k${i % 3}`, message: `m${i}`, headers: { n: String(i) }, dedup_key: `d${i}` }]
      await api.must('POST', '/producer/produce', { ...producer, messages })
    }
  }
  const readAll = async (): Promise<readonly unknown[]> => {
    const request = { consumer_id: await api.registerConsumer(TOPIC), topic_name: TOPIC, max_messages: 7 }
    const read: unknown[] = []
    for (;;) {
      const messages = (await api.must('POST', '/consumer/consume', request))['messages'] as unknown[]
      if (messages.length === 0) return read
      read.push(...messages)
    }
  }
  const awaitRows = async (brokers: readonly number[], condition: string): Promise<void> => {
    const query = `SELECT FROM record_batches HAVING ${condition}`
    for (const id of brokers)
      await inDatabase(databaseUrl(running, id), (client) =>
        until(
          async () => (await client.query(query)).rowCount === 1,
          60_000,
          () => `broker ${id} does not have ${condition}`,
        ),
      )
  }

  await publish(0)
  const first = await readAll()
  await awaitRows(BROKERS, `count(*) = ${COUNT}`)
  const leader = await running.leaderOf(`${TOPIC}.1`)
  await inDatabase(databaseUrl(running, leader.id), async (client) => {
    // The leader can read its batches, but not replace them.
    await client.query('BEGIN; LOCK TABLE record_batches IN SHARE MODE')
    laterMs = 1.5 * AGE_MS
    await awaitRows(
      BROKERS.filter((id) => id !== leader.id),
      `count(*) < ${COUNT}`,
    )
    running.kill(leader)
  })
  // The first half repeats the dedup keys of joined messages.
  await publish(COUNT / 2)
  const all = await readAll()
  expect(all).toHaveLength(1.5 * COUNT)
  expect(all.slice(0, COUNT)).toEqual(first)

  await awaitRows(BROKERS, `count(*) < ${COUNT} AND max(last_offset) = ${all.length - 1}`)
  expect(await readAll()).toEqual(all)
  expect(await sluice(['verify', '--data-dir', dataDirectory], dataDirectory)).toMatchObject({ code: 0 })
})
