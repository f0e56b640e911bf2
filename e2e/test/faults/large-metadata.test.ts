import path from 'node:path'
import { afterEach, expect, test } from '@jest/globals'
import { FEATURES } from '@sluice/metadata'
import { Api } from '../../src/harness/api.js'
import { sluice } from '../../src/harness/command.js'
import { LocalCluster } from '../../src/index.js'
import { currentBuild, releasedBuild } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'
import { repeat } from '../../src/harness/repeat.js'

const FRAME_BYTES_MAX = 16 * 1024 * 1024
/** Long names fill a frame with a quarter of the usual number of registrations. */
const topic = 't'.repeat(190)
const CONSUMER = { topic, ack: 'each', dead_letter_topic: 'd'.repeat(190) }
const COUNT = 24_000
const BACKED_UP = { code: 0, output: expect.stringContaining('Backed up') }

let cluster: MixedCluster | undefined
let restored: LocalCluster | undefined

afterEach(async () => {
  await restored?.destroy()
  await cluster?.destroy()
})

async function firstMessage(api: Api, consumer_id: number): Promise<unknown> {
  return (await api.must('POST', '/consumer/consume', { topic, consumer_id, wait_ms: 20_000 }))['message']
}

test('metadata of 0.4.0 that exceeds a frame restarts, is copied, backed up and restored', async () => {
  const old = await MixedCluster.start(releasedBuild('0.4.0'), process.env['SLUICE_TEST_POSTGRES_URL']!, 1)
  cluster = old
  const { api, dataDirectory } = old
  const producer_id = await api.registerProducer(topic)
  await api.must('POST', '/producer/produce', { producer_id, topic, message: 'kept' })
  // Forwarding these requests would take the load balancer many seconds of CPU time.
  const manager = new Api(old.readManagers[0]!.plan.port)
  await repeat(COUNT, 64, () => manager.must('POST', '/consumer/register', CONSUMER))
  manager.close()
  expect(JSON.stringify(await api.must('GET', '/backup/metadata')).length).toBeGreaterThan(FRAME_BYTES_MAX)

  await old.stop()
  await old.query(3, 'TRUNCATE metadata_state, consumers')
  await old.up(currentBuild())
  expect(old.broker(3).output).toContain('restored the metadata in the database')
  expect(await firstMessage(api, COUNT)).toBe('kept')
  const url = `http://127.0.0.1:${old.loadBalancer.plan.port}`
  expect(await sluice(['backup', '--url', url, 'in-chunks'], dataDirectory)).toEqual(BACKED_UP)
  await old.stop()

  restored = await LocalCluster.start({
    single: true,
    brokers: 1,
    backup: path.join(dataDirectory, 'in-chunks'),
  })
  expect(await restored.api.must('GET', '/settings')).toMatchObject({ feature_level: FEATURES.max })
  expect(await firstMessage(restored.api, COUNT - 1)).toBe('kept')
  const { rows } = await restored.api.must('POST', '/broker/1/sql', {
    query: 'SELECT count(*) FROM consumers',
  })
  expect(String(rows)).toBe(String(COUNT))
}, 400_000)
