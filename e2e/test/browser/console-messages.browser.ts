import { once } from 'node:events'
import http from 'node:http'
import { beforeAll, describe, expect, test } from '@jest/globals'
import type { ResponseOf } from '@sluice/contracts'
import { eventually } from '@sluice/foundation/testing'
import { committed, GroupClients } from '../kafka/group-clients.js'
import {
  ADMIN,
  ADMIN_KEY,
  call,
  click,
  cluster,
  confirm,
  keyFor,
  MARKUP,
  open,
  setUpConsole,
} from './console-session.js'

setUpConsole()

/** Returns the buttons and panels that a key sees on a page, once the page shows the text `loaded`. */
async function controlsOf(path: string, loaded: string, ...scopes: readonly string[]): Promise<string> {
  const page = await open(path, (await keyFor('view', ...scopes)).key)
  // This link appears when the permissions have been loaded.
  await page.getByRole('link', { name: 'Audit trail' }).waitFor()
  await page.locator('main').getByText(loaded).first().waitFor()
  return [...new Set(await page.locator('button:not(.sorts), .panel > summary').allInnerTexts())].join(', ')
}

async function publish(topic: string, messages: readonly (string | object)[]): Promise<void> {
  const { producer_id } = await call<ResponseOf<'registerProducer'>>('POST', '/producer/register', { topic })
  await call('POST', '/producer/produce', { topic, producer_id, messages })
}

async function stored(topic: string): Promise<readonly (string | undefined)[]> {
  const { messages } = await call<ResponseOf<'browseMessages'>>('GET', `/topics/${topic}/messages`)
  return messages.map(({ message }) => message)
}

async function join(topic: string, group: string, settings = {}) {
  const body = { topic, group, ack: 'each', ...settings }
  const { consumer_id } = await call<ResponseOf<'registerConsumer'>>('POST', '/consumer/register', body)
  const take = async () =>
    (
      await call<{ messages: { message: string; ack_id: string }[] }>('POST', '/consumer/consume', {
        topic,
        consumer_id,
        max_messages: 100,
      })
    ).messages
  return { consumer_id, take }
}

/** Publishes a message for each error, and lets the group `billing` reject it with that error. */
async function fail(topic: string, errors: readonly string[], deadTopic = `${topic}.dead`) {
  await publish(
    topic,
    errors.map((_, i) => `m${i}`),
  )
  const { consumer_id, take } = await join(topic, 'billing', { dead_letter_topic: deadTopic })
  for (const [i, { ack_id }] of (await take()).entries()) {
    const failure = { error: errors[i], stack: `Error\n at ${MARKUP}\n at b\n at main`, dead_letter: true }
    await call('POST', '/consumer/nack', { topic, consumer_id, ack_ids: [ack_id], ...failure })
    await take()
    await eventually(async () => expect(await stored(deadTopic)).toHaveLength(i + 1))
  }
  return take
}

test('dead letters lead with group, error and stack, and are retried by error or discarded one by one', async () => {
  const take = await fail('orders', [MARKUP, 'timeout', 'timeout', 'bad total'])
  const page = await open('topics/orders.dead')
  const first = page.getByRole('article', { name: 'orders.dead.1 offset 0' })
  expect(await first.innerText()).toMatch(new RegExp(`^billing: ${MARKUP}\\s+Error\\s+at ${MARKUP}`))
  await first.getByText('Rest of the stack').click()
  await first.getByText('at main').waitFor()

  await click(page.getByRole('article', { name: 'offset 3' }), 'Discard')
  expect(await confirm(page, 'Discard')).toBe('status: Discarded 1 of 1 dead letter.')
  await page.getByText('3 dead letters.').waitFor()
  await page.getByLabel('Group by error').check()
  expect(await page.locator('.same-error > summary').allInnerTexts()).toEqual([
    '2 × timeout in billing',
    `1 × ${MARKUP} in billing`,
  ])
  await page.getByLabel('Select all with the error timeout').check()
  await click(page, 'Retry selected')
  expect(await confirm(page, 'Retry')).toBe('status: Retried 2 of 2 dead letters.')
  expect(await stored('orders.dead')).toEqual(['m0'])
  expect((await take()).map(({ message }) => message)).toEqual(['m1', 'm2'])
})

test('a selection reports a dead letter that was already gone as a failure, and handles the others', async () => {
  const take = await fail('refunds', ['a', 'b', 'c'], 'graveyard')
  const page = await open('topics/graveyard')
  await page.getByRole('checkbox', { name: 'Select all' }).check()
  await call('POST', '/topics/graveyard/discard', { offset: 1 })
  await click(page, 'Discard selected')
  expect(await confirm(page, 'Discard')).toMatch(
    /^alert: Discarded 2 of 3 dead letters\. Failed: 1\..* no message at offset 1\./,
  )
  await page.getByText('No dead letters.').waitFor()
  expect([await stored('graveyard'), await take()]).toEqual([[], []])
})

test('a retry with a key that has just been revoked is reported as rejected', async () => {
  await fail('guarded', ['a', 'b'])
  const { key, key_id } = await keyFor('admin:guarded*')
  const page = await open('topics/guarded.dead', key)
  await page.getByRole('checkbox', { name: 'Select all' }).check()
  await click(page, 'Retry selected')
  await call('DELETE', `/access-keys/${key_id}`)
  await eventually(async () => {
    const headers = { authorization: `Bearer ${key}` }
    expect((await cluster.api.raw('GET', '/topics/guarded/messages', undefined, headers)).status).toBe(401)
  })
  expect(await confirm(page, 'Retry')).toMatch(
    /^alert: Retried 0 of 2 dead letters\. Not attempted: 1\..*UNAUTHENTICATED/,
  )
  expect(await stored('guarded.dead')).toEqual(['m0', 'm1'])
})

describe('a key sees only the controls that it may use', () => {
  const READING = 'Refresh, Search or tail the raw messages'
  beforeAll(async () => {
    await fail('shop.eu', ['declined'])
    await join('shop.eu', 'packers')
    await publish('shop.eu', [{ message: 'm', delay_ms: 3_600_000, schedule_id: 'reminder' }])
  })

  test.each([
    ['', 'admin:shop.*', 'No rebalance has run', ''],
    ['clients', 'admin:shop.*', 'Registered producers', 'First, Next'],
    ['sql', 'admin:shop.*', 'read-only', ''],
    ['topics', 'consume:*', 'shop.eu', ''],
    ['topics', 'admin:shop.*', 'shop.eu', 'Create'],
    ['topics/shop.eu', 'admin:shop', 'Retention', ''],
    ['topics/shop.eu', 'publish:shop.*', 'Retention', 'Publish a message'],
    ['topics/shop.eu', 'consume:shop.eu', 'reminder', 'Search, Live tail'],
    ['topics/shop.eu.dead', 'consume:*', 'declined', READING],
    [
      'topics/shop.eu.dead',
      'admin:shop.eu.dead',
      'declined',
      `Publish a message, Edit settings, ${READING}, Delete topic`,
    ],
    ['groups/packers', 'publish:*', 'Offsets in', ''],
    ['groups/packers', 'consume:shop.eu', 'Offsets in', 'Pause, Edit settings, Move to an offset or time'],
  ])('on the page /%s with %s', async (path, scope, loaded, controls) => {
    expect(await controlsOf(path, loaded, scope)).toBe(controls)
  })
})

test("a group's page shows its filter as text, and a lag that counts only its matches", async () => {
  await call('POST', '/topics', { topic: 'filtered' })
  await publish('filtered', [{ message: 'match', key: MARKUP }, { message: 'other' }])
  const filter = { key: [MARKUP, 'x'.repeat(200)] }
  await join('filtered', 'choosy', { filter })
  const page = await open('groups/choosy')
  await page.getByRole('heading', { name: 'filtered: lag 1' }).waitFor()
  expect(await page.locator('p', { hasText: 'Filter:' }).locator('code').innerText()).toBe(
    JSON.stringify(filter),
  )
})

test('a message is published with headers, and its JSON unfolds exactly as it was written', async () => {
  await call('POST', '/topics', { topic: 'exact' })
  const json = `{"id": 12345678901234567890123, "2": 1.10, "1": [1e999, {"a\\":}": ${JSON.stringify(MARKUP)}}], "id": {}}`
  const page = await open('topics/exact')
  await page.getByText('Publish a message').click()
  await page.getByLabel('Message', { exact: true }).fill(json)
  for (const value of [MARKUP, 'again']) {
    await click(page, 'Add header')
    await page.getByLabel('Header name').last().fill('source')
    await page.getByLabel('Header value').last().fill(value)
  }
  await click(page, 'Publish')
  await page.getByText('The header source is given twice').waitFor()
  await page.getByRole('button', { name: 'Remove' }).last().click()
  await click(page, 'Publish')
  await page.getByText('Published to exact.1 at offset 0.').waitFor()
  expect(await stored('exact')).toEqual([json])
  expect(await page.locator('.messages code').innerText()).toBe(MARKUP)
  for (const depth of [0, 1, 2]) await page.locator('.json > summary').nth(depth).click()
  await page.locator('.json-leaf').nth(4).waitFor()
  expect(await page.locator('.json-leaf').allInnerTexts()).toEqual([
    '"id": 12345678901234567890123',
    '"2": 1.10',
    '0: 1e999',
    `"a\\":}": ${JSON.stringify(MARKUP)}`,
    '"id": {}',
  ])
})

test('a search in values says how far it searched, and continues in all partitions', async () => {
  await call('POST', '/topics', { topic: 'logs', partitions: 2 })
  const lines = Array.from({ length: 120 }, (_, i) => `${i % 4 < 2 ? 'hit' : 'miss'} ${i}`)
  await publish(
    'logs',
    lines.map((message, i) => ({ message, partition: 1 + (i % 2), timestamp: 1000 + i })),
  )
  const page = await open('topics/logs')
  await page.getByLabel('Value contains').fill('hit')
  await click(page, 'Search')
  await page.getByText('Searched 102 of 120 messages, and found 50.').waitFor()
  await click(page, 'Search older messages')
  await page.getByText('Searched 120 of 120 messages, and found 60.').waitFor()
  const hits = lines.filter((line) => line.startsWith('hit'))
  expect(await page.locator('.messages pre').allInnerTexts()).toEqual(hits.toReversed())
})

test('the live tail follows new partitions and old timestamps, and counts what it skips', async () => {
  await publish('live', ['before'])
  const page = await open('topics/live')
  await click(page, 'Live tail')
  await page.getByText('Live. New messages: 0.').waitFor()
  await call('PATCH', '/topics/live', { partitions: 2 })
  await publish('live', [{ message: 'late', partition: 2, timestamp: 1 }])
  await page.getByText('Live. New messages: 1.').waitFor()
  expect(await page.locator('.messages pre').allInnerTexts()).toEqual(['late', 'before'])
  await click(page, 'Pause')
  await publish(
    'live',
    Array.from({ length: 250 }, (_, i) => ({ message: `n${i}`, partition: 1 })),
  )
  await click(page, 'Resume')
  await page.getByText('Live. New messages: 201. Skipped to keep up: 50.').waitFor()
  expect(await page.locator('.messages pre').first().innerText()).toBe('n249')
})

test('topic settings are changed and removed, and a rejected change is shown as a failure', async () => {
  await call('POST', '/topics', { topic: 'tuned', retention_messages: 10, growth: 'rate', growth_limit: 5 })
  const page = await open('topics/tuned')
  await page.getByText('Edit settings').click()
  await page.getByLabel('Retention time').fill('3600000')
  await page.getByLabel('Messages kept per partition').fill('')
  await page.getByLabel('Growth threshold').fill('7')
  await call('PATCH', '/topics/tuned', { dedup_window_ms: 5000 })
  await click(page, 'Save')
  await page.getByText('from unlimited to 3600000 (1 hour)').waitFor()
  expect(await confirm(page, 'Save')).toBe('status: Saved the settings of tuned.')
  const topic = await call('GET', '/topics/tuned')
  expect(topic).toMatchObject({
    retention_ms: 3_600_000,
    growth: 'rate',
    growth_limit: 7,
    dedup_window_ms: 5000,
  })
  expect(topic).not.toHaveProperty('retention_messages')
  await page.getByLabel('Open partitions').fill('0')
  await click(page, 'Save')
  expect(await confirm(page, 'Save')).toMatch(/^alert: partitions must be/)
})

test('the partitions of a compacted topic change only with force', async () => {
  await call('POST', '/topics', { topic: 'compacted', partitions: 2, compacted: true })
  const page = await open('topics/compacted')
  await page.getByText('Edit settings').click()
  await page.getByLabel('Open partitions').fill('3')
  await click(page, 'Save')
  expect(await confirm(page, 'Save')).toMatch(/^alert: .*pass force/)
  await page.getByLabel('Force a change').check()
  await click(page, 'Save')
  expect(await confirm(page, 'Save')).toBe('status: Saved the settings of compacted.')
})

test('the default retention is edited, and a new topic shows it', async () => {
  const page = await open('topics')
  await page.getByText('Edit the default retention').click()
  await page.getByLabel('Retention after ack').fill('3600000')
  await click(page, 'Save')
  expect(await confirm(page, 'Save')).toBe('status: Saved the settings of new topics.')
  await call('POST', '/topics', { topic: 'inheriting' })
  await call('PATCH', '/settings', { default_retention: { retention_acked_ms: null } })
  await page.getByRole('link', { name: 'inheriting' }).click()
  await page.getByText('Retention: 1 hour after ack').waitFor()
})

test('a group is edited, and moves to a time or an offset only after a confirmation', async () => {
  await publish(
    'jobs',
    [0, 1, 2].map((minute) => ({ message: `m${minute}`, timestamp: minute * 60_000 + 1 })),
  )
  const { take } = await join('jobs', 'mailer', { rate_limit: 500 })
  const state = async () => (await call<ResponseOf<'getGroup'>>('GET', '/groups/mailer')).topics[0]!
  const page = await open('groups/mailer')
  await page.getByText('Edit settings').click()
  await page.getByLabel('Maximum deliveries').fill('9')
  await page.getByLabel('Rate limit').fill('')
  await click(page, 'Save')
  expect(await confirm(page, 'Save')).toBe('status: Saved the settings of mailer in jobs.')
  expect((await state()).settings.deliveries_max).toBe(9)
  expect((await state()).settings).not.toHaveProperty('rate_limit')

  await page.getByText('Move to an offset or time').click()
  await page.getByLabel('Local time').fill('1970-01-01T00:02')
  await click(page, 'Review move')
  await page.getByRole('dialog').getByText('skips 2').waitFor()
  expect((await state()).lag).toBe(3)
  expect(await confirm(page, 'Move group')).toBe('status: Moved the group to offset 2 in jobs.1.')
  await page.getByLabel('Move to').selectOption('offset')
  await page.getByLabel('Next offset').fill('9')
  await click(page, 'Review move')
  await page.getByRole('alert').getByText('OFFSET_OUT_OF_RANGE').waitFor()
  await page.getByLabel('Next offset').fill('1')
  await click(page, 'Review move')
  expect(await confirm(page, 'Move group')).toBe('status: Moved the group to offset 1 in jobs.1.')
  expect((await take()).map(({ message }) => message)).toEqual(['m1', 'm2'])
})

test('a Kafka group is moved and deleted', async () => {
  const groupId = 'team/report 1'
  await call('POST', '/topics', { topic: 'clicks', partitions: 1 })
  await publish('clicks', ['a', 'b'])
  const clients = new GroupClients(cluster, ADMIN_KEY)
  try {
    const admin = await clients.admin()
    await admin.setOffsets({ groupId, topic: 'clicks', partitions: [{ partition: 0, offset: '1' }] })
    const page = await open('groups')
    await page.getByRole('link', { name: groupId }).click()
    await page.getByText('Move the Kafka group to an offset or time').click()
    await page.getByLabel('Move to').selectOption('latest')
    await click(page, 'Review move')
    expect(await confirm(page, 'Move group')).toBe('status: Moved the group to offset 2 in clicks.1.')
    await click(page, 'Delete Kafka group')
    await click(page.getByRole('dialog'), 'Delete Kafka group')
    await page.getByRole('heading', { name: 'Consumer groups' }).waitFor()
    expect(await committed(admin, groupId, 'clicks')).toEqual([-1])
  } finally {
    await clients.close()
  }
})

test('an aborted transaction leaves the list, its outcome stays visible, and its id can be freed', async () => {
  await call('POST', '/topics', { topic: 'transfers', partitions: 1 })
  const clients = new GroupClients(cluster, ADMIN_KEY)
  await clients.begin(MARKUP, 'transfers').finally(() => clients.close())
  await publish('transfers', ['after'])
  expect(await controlsOf('transactions', MARKUP)).toBe('')
  const page = await open('clients')
  await page.getByRole('link', { name: 'Kafka transactions' }).click()
  await click(page, 'Abort')
  await page.getByRole('dialog').getByText('Flink has already checkpointed').waitFor()
  await click(page.getByRole('dialog'), 'Abort transaction')
  await page.getByText('No open transactions.').waitFor()
  await page.getByRole('dialog').getByText('fenced its producer').waitFor()
  expect(await stored('transfers')).toEqual(['after'])
  await click(page.getByRole('dialog'), 'Close')
  await page.getByLabel('Transactional id').fill(MARKUP)
  await click(page, 'Free id')
  await click(page.getByRole('dialog'), 'Free id')
  await page.getByRole('dialog').getByText('Freed transactional id').waitFor()
})

test('a cancelled delivery leaves the list, and its outcome stays visible', async () => {
  await publish('later', [{ message: MARKUP, delay_ms: 3_600_000, schedule_id: 'reminder' }])
  const page = await open('topics/later')
  await click(page, 'Cancel delivery')
  await click(page.getByRole('dialog'), 'Cancel delivery')
  await page.getByRole('heading', { name: 'Scheduled' }).waitFor({ state: 'detached' })
  expect(await page.getByRole('dialog').getByRole('status').innerText()).toBe('Cancelled reminder')
})

test('clients show their topic, group and the hosts that they came from, which they cannot forge', async () => {
  await publish('hosted', ['a'])
  const { consumer_id } = await join('hosted', 'spread')
  const headers = { ...ADMIN, 'content-type': 'application/json', 'x-sluice-client-host': '127.0.0.9' }
  const member = http.request(`http://127.0.0.1:${cluster.port}/consumer/register`, {
    method: 'POST',
    localAddress: '127.0.0.2',
    agent: false,
    headers,
  })
  await once(member.end(JSON.stringify({ topic: 'hosted', group: 'spread', ack: 'each' })), 'response')
  const page = await open('clients')
  const row = page.getByRole('row', { name: `${consumer_id} alive hosted spread` })
  expect(await row.getByRole('cell').nth(4).innerText()).toBe('127.0.0.1\n127.0.0.2')
  await page.getByRole('row', { name: /^\d+ alive hosted 127\.0\.0\.1 / }).waitFor()
})

test('the page of a topic shows how many replicas a single broker stores', async () => {
  await call('POST', '/topics', { topic_name: 'alone' })
  const page = await open('topics/alone')
  await page.getByText('Replicas: 1 of 3, until more brokers are available').waitFor()
  expect(await page.getByText('Retention:').textContent()).not.toContain('Replication factor')
})
