import { afterEach, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { Closers } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { startNtpStub } from '../../../libs/service/test/ntp-stub.js'
import { currentBuild, releasedBuild } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'

const WAIT_MS = 60_000
const AGE_MS = 600_000
const COUNT = 30
const BROKERS = [1, 2, 3]

let closers: Closers
afterEach(() => closers.closeAll())

test.each(['0.3.0', '0.4.0'] as const)(
  'joining the small batches of %s changes no message',
  async (version) => {
    closers = new Closers()
    const time = await startNtpStub(() => 1.5 * AGE_MS)
    closers.add('time server', () => time.close())
    const cluster = await MixedCluster.start(
      releasedBuild(version),
      process.env['SLUICE_TEST_POSTGRES_URL'] ?? '',
      1,
    )
    closers.add('cluster', () => cluster.destroy())
    const sluice = new Sluice(`http://127.0.0.1:${cluster.loadBalancer.plan.port}`)
    closers.add('client', () => sluice.close())
    const post = (route: string, body = {}) =>
      sluice.request('POST', route, { topic_name: 'events', ...body })
    const readAll = async () => {
      const { consumer_id } = await post('/consumer/register')
      return (await post('/consumer/consume', { consumer_id, max_messages: COUNT }))['messages'] as Record<
        string,
        unknown
      >[]
    }
    const storesRows = (condition: string) =>
      eventually(async () => {
        for (const id of BROKERS)
          expect(await cluster.query(id, `SELECT FROM record_batches HAVING ${condition}`)).toHaveLength(1)
      }, WAIT_MS)
    const readView = () =>
      cluster.query(1, 'SELECT message_offset, key, value, produced_at FROM messages ORDER BY 1')

    const { producer_id } = await post('/producer/register')
    for (let i = 0; i < COUNT; i++)
      await post('/producer/produce', { producer_id, messages: [{ key: `k${i % 3}`, message: `m${i}` }] })
    await storesRows(`count(*) = ${COUNT}`)
    const [messages, rows] = [await readAll(), await readView()]
    expect(messages).toHaveLength(COUNT)

    const env = {
      BROKER_JOIN_BATCHES_AFTER_MS: String(AGE_MS),
      BROKER_RETENTION_CHECK_MS: '200',
      SLUICE_NTP_SERVERS: `${time.host}:${time.port}`,
    }
    await Promise.all(cluster.processes().map((one) => one.stop('SIGKILL')))
    await Promise.all(cluster.processes().map((one) => one.start(currentBuild(), env)))
    await eventually(() => sluice.request('PATCH', '/settings', { feature_level: 6 }), WAIT_MS)
    await storesRows(`count(*) < ${COUNT / 2}`)
    expect(await readAll()).toMatchObject(messages)
    expect(await readView()).toEqual(rows)
  },
  300_000,
)
