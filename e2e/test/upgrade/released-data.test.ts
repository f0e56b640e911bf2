import { rmSync } from 'node:fs'
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals'
import { sluice } from '../../src/harness/command.js'
import { until } from '../../src/index.js'
import {
  type Build,
  LATER_LEVEL,
  laterBuild,
  releasedBuild,
  RELEASES,
} from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'
import { MixedLoad } from '../../src/workload/mixed-load.js'
import { runsJob } from './client-versions.js'
import {
  allInDatabases,
  everyRequest,
  incompleteTables,
  ledBy,
  movesOn,
  PARTITIONS,
  POSTGRES_URL,
  TOPIC,
} from './mixed-checks.js'
import { leaveJobs, leaveTicketedJobs } from './old-jobs.js'

let cluster: MixedCluster | undefined
let load: MixedLoad | undefined
let later: Build

beforeAll(() => {
  later = laterBuild()
})
afterAll(() => rmSync(later.root, { recursive: true, force: true }))

afterEach(async () => {
  await load?.abort()
  await cluster?.destroy()
  load = undefined
  cluster = undefined
})

/** Has version 0.3.0 write two dead letters into one topic, and register a group that is its own dead-letter topic. */
async function leaveDeadLetters({ api }: MixedCluster) {
  const messagesOf = async (topic: string): Promise<unknown[]> =>
    ((await api.get(`/topics/${topic}/messages`)).body['messages'] ?? []) as unknown[]
  const group = { group: 'mail', ack: 'each', deliveries_max: 1, dead_letter_topic: 'dead' }
  const consume = async (topic: string, wait_ms = 20_000): Promise<Record<string, unknown>> => {
    const { consumer_id } = await api.must('POST', '/consumer/register', { topic, ...group })
    return { consumer_id, ...(await api.post('/consumer/consume', { consumer_id, topic, wait_ms })).body }
  }
  for (const [i, topic] of ['state', 'plain'].entries()) {
    await api.must('POST', '/topics', { topic, partitions: 1, retention_by_key: topic === 'state' })
    const producer_id = await api.registerProducer(topic)
    await api.must('POST', '/producer/produce', { producer_id, topic, key: 'k', message: topic })
    const { consumer_id, ack_id } = await consume(topic)
    await api.must('POST', '/consumer/nack', { consumer_id, topic, ack_ids: [ack_id] })
    await consume(topic, 0)
    await until(
      async () => (await messagesOf('dead')).length > i,
      60_000,
      () => `no dead letter of ${topic}`,
    )
  }
  const loop = { topic: 'plain', group: 'loop', ack: 'each', dead_letter_topic: 'plain' }
  await api.must('POST', '/consumer/register', loop)
  const codeOf = async (method: string, path: string, body: object): Promise<unknown> =>
    (await api.raw(method, path, JSON.stringify(body))).body['code']
  return {
    async checkAtOldLevel(): Promise<void> {
      await api.must('POST', '/consumer/register', loop)
      expect(await codeOf('POST', '/consumer/register', { ...loop, lease_ms: 5000 })).toBe('GROUP_MISMATCH')
      expect(await codeOf('PATCH', '/groups/mail', { lease_ms: 5000 })).toBe('UNSUPPORTED_VERSION')
      expect(await codeOf('PATCH', '/topics/plain', { message_bytes_max: 2_000_000 })).toBe(
        'UNSUPPORTED_VERSION',
      )
      expect(await codeOf('POST', '/topics/dead/discard', { offset: 1 })).toBe('UNSUPPORTED_VERSION')
      expect(await codeOf('POST', '/topics/dead/redrive', { to: 'group' })).toBe('UNSUPPORTED_VERSION')
      expect(await api.must('POST', '/topics/dead/redrive')).toMatchObject({ republished: 1, skipped: 1 })
      expect(await messagesOf('plain')).toHaveLength(2)
    },
    /** The dead letter of the compacted topic was skipped, and is now a copy at a new offset. */
    async checkAtNewLevel(): Promise<void> {
      expect(await api.must('POST', '/topics/dead/redrive')).toMatchObject({
        moved: 1,
        republished: 0,
        left: 0,
      })
      expect(await consume('state')).toMatchObject({ message: 'state', offset: 0, delivery_count: 1 })
    },
  }
}

const NUL_ERROR = 'Unexpected token \0 in JSON'

/** Version 0.3.0 cannot flush a handler's error that contains NUL, and then flushes nothing more. */
async function stallFlushes(running: MixedCluster): Promise<() => Promise<unknown>> {
  const { api } = running
  const topic_name = 'jobs'
  const producer_id = await api.registerProducer(topic_name)
  await api.must('POST', '/producer/produce', { producer_id, topic_name, message: 'm' })
  const { consumer_id } = await api.must('POST', '/consumer/register', {
    topic_name,
    ack: 'each',
    deliveries_max: 2,
  })
  const consume = (): Promise<Record<string, unknown>> =>
    api.must('POST', '/consumer/consume', { consumer_id, topic_name, wait_ms: 20_000 })
  const { ack_id } = await consume()
  await api.must('POST', '/consumer/nack', { consumer_id, topic_name, ack_ids: [ack_id], error: NUL_ERROR })
  for (const id of [1, 2, 3])
    await until(
      async () => (await running.statusOf(id))['database'] === 'failing',
      60_000,
      () => `broker ${id} still flushes`,
    )
  return consume
}

test.each(RELEASES)(
  'what version $version stored opens whole in a much later version, at a level that was never raised',
  async ({ version, featureLevel }) => {
    const released = releasedBuild(version)
    const running = await MixedCluster.start(released, POSTGRES_URL, 1)
    cluster = running
    const { api } = running
    await api.must('POST', '/topics', { name: TOPIC, partitions: PARTITIONS })
    const busy = await MixedLoad.start(api, TOPIC)
    load = busy
    await movesOn(busy, await ledBy(running, busy, released))
    const deadLetters = version === '0.3.0' ? await leaveDeadLetters(running) : undefined
    const consumeNacked = version === '0.3.0' ? await stallFlushes(running) : undefined
    const jobs = featureLevel >= 6 ? await leaveJobs(running, featureLevel) : undefined
    const checkReceiptIds = featureLevel >= 8 ? await leaveTicketedJobs(running, featureLevel) : undefined
    // Version 0.2.0 has no client library, and no per-message acknowledgement.
    const hasLibrary = version !== '0.2.0'
    if (hasLibrary) await runsJob(running, 'current-library')

    await running.stop()
    await running.up(later)
    await movesOn(busy, await ledBy(running, busy, later))
    expect((await api.get('/settings')).body['feature_level']).toBe(featureLevel)
    await everyRequest(running, 'never-raised')
    await deadLetters?.checkAtOldLevel()
    await jobs?.checkAtOldLevel()
    const addresses = running.brokers.map(({ plan }) => `127.0.0.1:${plan.port}`)
    const { output } = await sluice(['verify', '--broker', ...addresses], running.dataDirectory)
    expect(output).toMatch(/metadata +- +1, 2, 3 +same/)
    expect(output).not.toMatch(/DIFFERENT|DAMAGED|repaired/)

    const raised = await api.raw('PATCH', '/settings', JSON.stringify({ feature_level: LATER_LEVEL }))
    expect(raised.body).toMatchObject({ status: 'success', feature_level: LATER_LEVEL })
    await deadLetters?.checkAtNewLevel()
    await jobs?.checkAtNewLevel()
    await checkReceiptIds?.()
    if (hasLibrary) await runsJob(running, 'released-library', released)
    await movesOn(busy, await ledBy(running, busy, later))
    expect(await busy.finish()).toEqual([])
    expect(busy.delivered).toEqual([busy.acknowledged, busy.acknowledged])
    await allInDatabases(running, busy)
    expect(await incompleteTables(running, 1)).toEqual([])
    if (consumeNacked !== undefined)
      expect(await consumeNacked()).toMatchObject({ message: 'm', delivery_count: 2 })
  },
  400_000,
)
