import { expect, test } from '@jest/globals'
import type { Queue } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { sluice as command } from '../command.js'
import { connect, cluster, sluice, useClusterPerTest } from '../fixture.js'
import { joinGroup } from './group-member.js'
import { recordWarnings } from './process-warnings.js'

const HOUR = 3_600_000
const SHORT_MS = 10_000
/** Covers the short period, a flush and a few checks. */
const DELETION_MS = 30_000

let billing: Queue
let mail: Queue

const startCluster = useClusterPerTest({ brokers: 1, env: { BROKER_RETENTION_CHECK_MS: '2000' } })

async function start(): Promise<void> {
  await startCluster()
  billing = sluice.queue('orders', { group: 'billing' })
  mail = sluice.queue('orders', { group: 'mail' })
}

const publish = (topic = 'orders') => sluice.publishAll(topic, [{ value: 'a' }, { value: 'b' }])
const failedOf = async (queue: Queue) => (await queue.countJobs()).failed.count

async function failAll(...queues: readonly Queue[]): Promise<void> {
  for (const { group } of queues) {
    const member = await joinGroup(sluice, 'orders', { group, max_deliveries: 1 })
    await member.settle('nack', await member.take())
  }
  await delay(2000)
  for (const queue of queues) expect(await failedOf(queue)).toBe(2)
}

/** Returns a topic's `retentionMs` and `retentionAckedMs`. */
async function retentionsOf(topic: string): Promise<readonly unknown[]> {
  const { retentionMs, retentionAckedMs } = await sluice.describeTopic(topic)
  return [retentionMs ?? undefined, retentionAckedMs]
}

test("a queue removes the cluster's default retention from a new or existing topic, but not the topic's own", async () => {
  await start()
  await sluice.request('PATCH', '/settings', { default_retention: { retention_ms: SHORT_MS } })
  const create = (topic: string) => sluice.queue(topic).create({ retentionAckedMs: HOUR })
  await create('created')
  await sluice.createTopic('own', { retentionMs: SHORT_MS })
  const topics = ['created', 'published', 'resized', 'own', 'confirmed']
  for (const topic of topics) await publish(topic)
  await sluice.alterTopic('resized', { retentionBytes: 2 ** 30 })
  await sluice.alterTopic('confirmed', { retentionMs: SHORT_MS })
  for (const topic of topics) await create(topic)
  await delay(DELETION_MS)
  const counts = await Promise.all(topics.map((topic) => sluice.countJobs(topic)))
  expect(counts.map(({ waiting }) => waiting.count)).toEqual([2, 2, 2, 0, 0])
  expect(await sluice.request('GET', '/topics/resized')).toMatchObject({ retention_bytes: 2 ** 30 })
  await sluice.queue('plain').create()
  expect(await retentionsOf('plain')).toEqual([SHORT_MS, undefined])
})

test('a topic keeps finished messages for the longest period of its groups and itself', async () => {
  await start()
  const hours = async () => (await sluice.describeTopic('orders')).retentionAckedMs! / HOUR
  await billing.create({ retentionAckedMs: 720 * HOUR })
  await mail.create({ retentionAckedMs: HOUR })
  await sluice.queue('orders', { group: 'audit' }).create()
  expect(await hours()).toBe(720)
  await sluice.alterTopic('orders', { retentionAckedMs: 2 * HOUR })
  expect(await hours()).toBe(720)
  await sluice.request('PATCH', '/groups/billing', { retention_acked_ms: 5 * HOUR })
  expect(await hours()).toBe(5)
  const { consumer_id } = await sluice.request('GET', '/topics/orders/groups/billing')
  await sluice.request('POST', '/consumer/deregister', { topic: 'orders', consumer_id, force: true })
  expect(await hours()).toBe(2)
  await sluice.request('PATCH', '/topics/orders', { retention_acked_ms: null })
  expect(await retentionsOf('orders')).toEqual([undefined, undefined])
  await mail.create({ retentionAckedMs: HOUR })
  expect(await hours()).toBe(1)
})

test.each([
  { name: 'a longer period', options: { deadLetterRetentionMs: HOUR }, topicMs: HOUR },
  { name: 'no period', options: {}, topicMs: undefined },
  { name: 'moved on', options: { deadLetterRetentionMs: HOUR, deadLetterTopic: 'own' }, topicMs: undefined },
])(
  "a group's retention deletes its own failed jobs, but not those of a group that has $name",
  async ({ options, topicMs }) => {
    await start()
    await mail.create({ deadLetterRetentionMs: SHORT_MS })
    expect(await retentionsOf('orders.dead')).toEqual([SHORT_MS, undefined])
    await publish()
    await failAll(billing, mail)
    await billing.create(options)
    await mail.create({ deadLetterRetentionMs: SHORT_MS })
    await delay(DELETION_MS)
    expect([await failedOf(billing), await failedOf(mail)]).toEqual([2, 0])
    expect(await retentionsOf('orders.dead')).toEqual([topicMs, undefined])
    expect(await billing.retryJobs({ all: true })).toMatchObject({ retried: 2 })
  },
)

test("with a single group, alterTopic() replaces the queue's retentions in both directions", async () => {
  await start()
  await billing.create({ retentionAckedMs: 720 * HOUR, deadLetterRetentionMs: SHORT_MS })
  await sluice.alterTopic('orders', { retentionAckedMs: HOUR })
  await sluice.alterTopic('orders.dead', { retentionMs: HOUR })
  await publish()
  await failAll(billing)
  await delay(DELETION_MS)
  expect([await retentionsOf('orders'), await retentionsOf('orders.dead'), await failedOf(billing)]).toEqual([
    [undefined, HOUR],
    [HOUR, undefined],
    2,
  ])
})

test("the periods of a topic's only group replace the topic's own, until a second group joins", async () => {
  await start()
  await sluice.createTopic('orders', { retentionAckedMs: 720 * HOUR })
  await sluice.createTopic('orders.dead', { retentionMs: HOUR })
  const periods = async () => [(await retentionsOf('orders'))[1], (await retentionsOf('orders.dead'))[0]]
  await billing.create({ retentionAckedMs: HOUR, deadLetterRetentionMs: SHORT_MS })
  expect(await periods()).toEqual([HOUR, SHORT_MS])
  await publish()
  await failAll(billing)
  await delay(DELETION_MS)
  expect(await failedOf(billing)).toBe(0)
  await joinGroup(sluice, 'orders', { group: 'mail' })
  expect(await periods()).toEqual([720 * HOUR, HOUR])
})

test.each(['before', 'after'])(
  "a group's retention spares the jobs that are published to its dead-letter topic %s its failures",
  async (time) => {
    await start()
    await billing.create({ deadLetterTopic: 'reviews', deadLetterRetentionMs: SHORT_MS })
    await publish()
    if (time === 'before') await publish('reviews')
    await failAll(billing)
    if (time === 'after') await publish('reviews')
    await delay(DELETION_MS)
    expect(await failedOf(billing)).toBe(0)
    const reviews = sluice.queue('reviews')
    await reviews.create()
    const previews = []
    for await (const job of reviews.jobs({ state: 'waiting' })) previews.push(job.messagePreview)
    expect(previews).toEqual(['a', 'b'])
  },
)

test('a default retention that a queue has removed does not return with the period of dead letters', async () => {
  await start()
  await sluice.request('PATCH', '/settings', { default_retention: { retention_ms: SHORT_MS } })
  await sluice.createTopic('reviews')
  await sluice.alterTopic('reviews', { retentionBytes: 2 ** 30 })
  const options = { deadLetterTopic: 'reviews', deadLetterRetentionMs: SHORT_MS }
  await billing.create(options)
  await sluice.queue('reviews').create({ retentionAckedMs: HOUR })
  await billing.create(options)
  await publish('reviews')
  await delay(DELETION_MS)
  expect((await sluice.countJobs('reviews')).waiting.count).toBe(2)
})

test("a deleted group's dead letters are deleted after its period", async () => {
  await start()
  await billing.create({ deadLetterRetentionMs: SHORT_MS })
  await publish()
  await failAll(billing)
  const { consumer_id } = await sluice.request('GET', '/topics/orders/groups/billing')
  await sluice.request('POST', '/consumer/deregister', { topic: 'orders', consumer_id, force: true })
  const letters = sluice.queue('orders.dead')
  await letters.create()
  expect((await letters.countJobs()).waiting.count).toBe(2)
  await delay(DELETION_MS)
  expect((await letters.countJobs()).waiting.count).toBe(0)
})

test('a group that replaces another keeps its retentions', async () => {
  await start()
  await billing.create({ retentionAckedMs: HOUR, deadLetterRetentionMs: HOUR })
  await mail.create({ from: { group: 'billing' } })
  expect(await sluice.request('GET', '/topics/orders/groups/mail')).toMatchObject({
    settings: { retention_acked_ms: HOUR, dead_letter_retention_ms: HOUR },
  })
  expect(await retentionsOf('orders.dead')).toEqual([HOUR, undefined])
})

test.each([HOUR, null])(
  "a dead-letter topic's retention of %s saves the failed jobs of all its groups",
  async (retentionMs) => {
    await start()
    for (const queue of [billing, mail]) await queue.create({ deadLetterRetentionMs: SHORT_MS })
    await publish()
    await failAll(billing, mail)
    await sluice.alterTopic('orders.dead', { retentionMs })
    await delay(DELETION_MS)
    expect([await failedOf(billing), await failedOf(mail)]).toEqual([2, 2])
  },
)

test('a period that was given for a dead-letter topic still ends there after the group has moved', async () => {
  await start()
  await billing.create({ deadLetterRetentionMs: SHORT_MS })
  await publish()
  await failAll(billing)
  await billing.create({ deadLetterTopic: 'archive' })
  await delay(DELETION_MS)
  expect(await failedOf(billing)).toBe(0)
  await publish()
  await failAll(billing)
  await delay(DELETION_MS)
  expect(await failedOf(billing)).toBe(2)
  const settingsOf = async () => (await sluice.request('GET', '/topics/orders/groups/billing'))['settings']
  expect(await settingsOf()).not.toHaveProperty('dead_letter_retention_ms')
  await billing.create({ deadLetterTopic: 'orders.dead' })
  expect(await settingsOf()).toMatchObject({ dead_letter_retention_ms: SHORT_MS })
})

test("a subscriber keeps a group from replacing the topic's own period, but does not undo a replacement", async () => {
  await start()
  await sluice.createTopic('orders', { retentionAckedMs: 720 * HOUR })
  const subscribe = async () => {
    const { consumer_id } = await sluice.request('POST', '/consumer/register', {
      topic: 'orders',
      ephemeral: true,
    })
    return () => sluice.request('POST', '/consumer/deregister', { topic: 'orders', consumer_id })
  }
  const unsubscribe = await subscribe()
  await billing.create({ retentionAckedMs: 2 * HOUR })
  expect(await retentionsOf('orders')).toEqual([undefined, 720 * HOUR])
  await unsubscribe()
  await billing.create({ retentionAckedMs: HOUR })
  await subscribe()
  await billing.create({ retentionAckedMs: HOUR })
  expect(await retentionsOf('orders')).toEqual([undefined, HOUR])
})

test("a hundred processes that create a queue at once replace the topic's own periods as one does", async () => {
  await start()
  await sluice.createTopic('orders', { retentionAckedMs: 720 * HOUR })
  await sluice.createTopic('orders.dead', { retentionMs: 720 * HOUR })
  const periods = { retentionAckedMs: HOUR, deadLetterRetentionMs: HOUR }
  await Promise.all(Array.from({ length: 100 }, () => billing.create(periods)))
  expect([(await retentionsOf('orders'))[1], (await retentionsOf('orders.dead'))[0]]).toEqual([HOUR, HOUR])
})

test('a period that cannot take effect is accepted, with a warning that names its holders and the remedy', async () => {
  await start()
  const takeWarnings = recordWarnings()
  await billing.create({ retentionAckedMs: 720 * HOUR, deadLetterRetentionMs: 720 * HOUR })
  await mail.create({ retentionAckedMs: 720 * HOUR })
  await sluice.alterTopic('orders', { retentionAckedMs: 960 * HOUR })
  await sluice.alterTopic('orders', { retentionAckedMs: 720 * HOUR })
  expect(takeWarnings()).toEqual([])

  await sluice.alterTopic('orders', { retentionAckedMs: 3 * HOUR })
  await sluice.alterTopic('orders.dead', { retentionMs: 3 * HOUR })
  await mail.create({ retentionAckedMs: 2 * HOUR, deadLetterRetentionMs: 2 * HOUR })
  await sluice.alterTopic('orders', { retentionAckedMs: null })
  expect(takeWarnings()).toEqual([
    'SLUICE_RETENTION_KEPT_LONGER: Topic orders keeps finished messages for 30 days instead of 3 h, because a longer period is set for groups billing, mail. To delete them sooner, lower each group\'s period with queue.create() or "sluice group alter <group> --topic orders --retention-acked <time>".',
    expect.stringMatching(
      /dead letters for up to 30 days instead of 3 h.* group billing of orders\..*--dead-letter-retention/,
    ),
    expect.stringMatching(
      /30 days instead of 2 h.* for the topic itself and for group billing\..*alterTopic.*group alter/,
    ),
    expect.stringMatching(
      /dead letters for 3 h instead of 2 h.* the topic itself\..*topic alter orders.dead --retention /,
    ),
    expect.stringMatching(/^SLUICE_RETENTION_MAY_RETURN: .* groups billing, mail\./),
  ])
  for (const words of ['topic alter orders', 'group alter mail']) {
    const { code, output } = await command([...words.split(' '), '--retention-acked', '1h'], cluster)
    expect([code, output]).toEqual([0, expect.stringMatching(/Warning: Topic orders keeps .* billing/)])
  }
})

test('a group that replaces another takes the periods that it has when the takeover ends', async () => {
  await start()
  await billing.create({ retentionAckedMs: HOUR, deadLetterRetentionMs: SHORT_MS })
  await publish()
  const member = await joinGroup(sluice, 'orders', { group: 'billing' })
  const running = await member.take()
  const replacing = mail.create({ from: { group: 'billing' } })
  await delay(1000)
  await sluice.alterTopic('orders.dead', { retentionMs: null })
  await sluice.request('PATCH', '/groups/billing', { retention_acked_ms: 720 * HOUR })
  await member.settle('ack', running)
  await replacing
  const { settings } = await sluice.request('GET', '/topics/orders/groups/mail')
  expect(settings).toMatchObject({ retention_acked_ms: 720 * HOUR })
  expect(settings).not.toHaveProperty('dead_letter_retention_ms')
})

test.each(['before', 'after'])(
  "a lone group does not replace the period that a topic got %s another group's deletion, for that group's dead letters",
  async (time) => {
    await start()
    await billing.create({ deadLetterRetentionMs: SHORT_MS })
    await publish()
    await failAll(billing)
    if (time === 'before') await sluice.alterTopic('orders.dead', { retentionMs: HOUR })
    const { consumer_id } = await sluice.request('GET', '/topics/orders/groups/billing')
    await sluice.request('POST', '/consumer/deregister', { topic: 'orders', consumer_id, force: true })
    if (time === 'after') await sluice.alterTopic('orders.dead', { retentionMs: HOUR })
    await mail.create({ deadLetterRetentionMs: SHORT_MS })
    await delay(DELETION_MS)
    expect(await sluice.listOffsets('orders.dead')).toMatchObject([{ start: 0, end: 2 }])
  },
)

test('removing a retention warns of a group whose period the topic has replaced', async () => {
  await start()
  const takeWarnings = recordWarnings()
  await billing.create({ retentionAckedMs: 2 * HOUR })
  for (const retentionAckedMs of [HOUR, null]) await sluice.alterTopic('orders', { retentionAckedMs })
  expect(takeWarnings()).toEqual([expect.stringMatching(/^SLUICE_RETENTION_MAY_RETURN: .* group billing/)])
})

test('ifMissing keeps the settings that a group has, and shortens no retention', async () => {
  await start()
  await sluice.queue('known').create({ maxDeliveries: 7, retentionAckedMs: 2 * HOUR })
  await sluice.createTopic('bare', { retentionAckedMs: 3 * HOUR })
  const defaults = { maxDeliveries: 2, retentionAckedMs: HOUR, deadLetterRetentionMs: HOUR, ifMissing: true }
  const topics = ['known', 'bare', 'new']
  const queue = sluice.queue({ known: 1, bare: 1, new: 1 })
  await Promise.all(Array.from({ length: 1000 }, () => queue.create(defaults)))
  const groups = await Promise.all(
    topics.map((one) => sluice.request('GET', `/topics/${one}/groups/workers`)),
  )
  expect(groups).toMatchObject([7, 2, 2].map((count) => ({ settings: { deliveries_max: count } })))
  expect(await Promise.all(topics.map(retentionsOf))).toEqual([2, 3, 1].map((n) => [undefined, n * HOUR]))
  for (const name of ['known.dead', 'new.dead']) expect(await retentionsOf(name)).toEqual([HOUR, undefined])
})

test("concurrent calls with ifMissing on an existing topic leave the dead letters' retention visible", async () => {
  await start()
  await sluice.createTopic('bare')
  const defaults = { deadLetterRetentionMs: HOUR, ifMissing: true }
  await Promise.all([sluice, connect(), connect()].map((client) => client.queue('bare').create(defaults)))
  expect(await retentionsOf('bare.dead')).toEqual([HOUR, undefined])
})
