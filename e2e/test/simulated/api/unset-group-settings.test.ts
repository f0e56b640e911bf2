import { expect, test } from '@jest/globals'
import type { QueueOptions } from '@sluice/client'
import { eventually } from '@sluice/foundation/testing'
import { connect, sluice, topic, useCluster } from '../fixture.js'
import { joinGroup } from './group-member.js'
import { recordWarnings } from './process-warnings.js'

const HOUR = 3_600_000
const PERIODS = {
  retentionAckedMs: HOUR,
  deadLetterRetentionMs: HOUR,
  resultRetentionMs: HOUR,
  expiredRetentionMs: HOUR,
}
const WANTED = { ...PERIODS, maxDeliveries: 1, retryDelayMs: 50, leaseMs: 5000, rateLimit: 100 }

useCluster({ brokers: 1, hasBuiltInRetries: true, clientPerTest: true, topics: { prefix: 'payouts' } })

const fill = (options: QueueOptions, name = topic) =>
  sluice.queue(name).create({ ...options, ifMissing: true })
const groupOf = (name = topic) => sluice.request('GET', `/topics/${name}/groups/workers`)
const settingsOf = async (name = topic) => (await groupOf(name))['settings'] as object
const alter = (settings: object) => sluice.request('PATCH', '/groups/workers', { topic, ...settings })

test('a worker that starts first decides no setting', async () => {
  const other = `${topic}-other`
  await fill(WANTED, other)
  let runs = 0
  void sluice.work(topic, { onError: () => undefined }, () => Promise.reject(new Error(`attempt ${++runs}`)))
  await eventually(groupOf)
  await fill(WANTED)
  expect(await settingsOf()).toEqual({ ...(await settingsOf(other)), dead_letter_topic: `${topic}.dead` })
  expect((await groupOf())['unset_settings']).toEqual((await groupOf(other))['unset_settings'])
  expect(await sluice.describeTopic(topic)).toMatchObject({ retentionAckedMs: HOUR })
  expect(await sluice.describeTopic(`${topic}.dead`)).toMatchObject({ retentionMs: HOUR })
  const job = sluice.job(await sluice.publish(topic, 'pay'))
  await expect(job.result()).rejects.toMatchObject({ code: 'JOB_FAILED' })
  expect(runs).toBe(1)
})

test('a worker that races with the call decides no setting', async () => {
  for (let lead = 0; lead < 12; lead++) {
    const name = `${topic}-${lead}`
    await sluice.createTopic(name)
    const filling = new Promise((resolve) => setTimeout(resolve, lead)).then(() => fill(WANTED, name))
    await Promise.all([joinGroup(connect(), name, { max_stalls: 2 }), filling])
    expect(await settingsOf(name)).toMatchObject({
      deliveries_max: 1,
      retention_acked_ms: HOUR,
      max_stalls: 2,
    })
  }
})

test('a setting stays once a request has passed it, even as the default or as no limit', async () => {
  await sluice.createTopic(topic)
  await joinGroup(sluice, topic)
  await joinGroup(sluice, topic, { max_deliveries: 10 })
  await alter({ lease_ms: 30_000, rate_limit: 0, max_stalls: null, retry_delay_ms: 0 })
  await fill({
    maxDeliveries: 1,
    leaseMs: 5000,
    rateLimit: 9,
    maxStalls: 2,
    backoffMs: 100,
    deadLetterTopic: 'first',
  })
  await fill({ deadLetterTopic: 'second' })
  const settings = await settingsOf()
  expect(settings).toMatchObject({
    deliveries_max: 10,
    lease_ms: 30_000,
    retry_delay_ms: 0,
    dead_letter_topic: 'first',
  })
  expect(Object.keys(settings).filter((field) => ['rate_limit', 'max_stalls'].includes(field))).toEqual([])
})

test.each([2 * HOUR, null])("the topic's own period %s stays", async (retentionAckedMs) => {
  await sluice.queue(topic).create()
  await sluice.alterTopic(topic, { retentionAckedMs })
  await fill({ retentionAckedMs: HOUR })
  expect((await sluice.describeTopic(topic)).retentionAckedMs).toBe(retentionAckedMs ?? undefined)
})

test("a period that is longer than the topic's own applies, as it does for a new group", async () => {
  await sluice.createTopic(topic, { retentionAckedMs: HOUR })
  await sluice.createTopic(`${topic}.dead`, { retentionMs: HOUR })
  await joinGroup(sluice, topic)
  await fill({ retentionAckedMs: 168 * HOUR, deadLetterRetentionMs: 168 * HOUR })
  expect(await sluice.describeTopic(topic)).toMatchObject({ retentionAckedMs: 168 * HOUR })
  expect(await sluice.describeTopic(`${topic}.dead`)).toMatchObject({ retentionMs: 168 * HOUR })
})

test("an operator's fixed delay does not become a backoff", async () => {
  await sluice.queue(topic).create()
  await alter({ retry_delay_ms: 60_000 })
  const before = await settingsOf()
  await fill({ backoffMs: 1000 })
  expect(await settingsOf()).toEqual(before)
})

test('no period shortens the retention of stored messages, and a warning says so', async () => {
  const takeWarnings = recordWarnings()
  const job = sluice.job(await sluice.publish(topic, 'pay'))
  const member = await joinGroup(sluice, topic)
  await member.settle('nack', await member.take(), { dead_letter: true })
  await eventually(() =>
    sluice
      .request('GET', `/topics/${topic}.dead/messages`)
      .then(({ messages }) => expect(messages).toHaveLength(1)),
  )
  await fill({ ...PERIODS, maxDeliveries: 1 })
  const settings = await settingsOf()
  expect(settings).toMatchObject({ deliveries_max: 1 })
  expect(Object.keys(settings).filter((field) => field.includes('retention'))).toEqual([])
  expect(takeWarnings()).toEqual(
    Array(4).fill(expect.stringMatching(/^SLUICE_SETTING_WITHHELD: .*without ifMissing/)),
  )

  await fill({ resultRetentionMs: 48 * HOUR })
  expect(await settingsOf()).toMatchObject({ result_retention_ms: 48 * HOUR })
  expect(await job.status()).toMatchObject({ state: 'failed' })
})
