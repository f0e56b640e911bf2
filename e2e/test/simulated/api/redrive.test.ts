import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { eventually, until } from '@sluice/foundation/testing'
import { sluice } from '../command.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { cluster, sluice as client, useCluster } from '../fixture.js'

type Fields = Record<string, unknown>

const ADMIN_KEY = 'x'.repeat(40)

useCluster({
  brokers: 1,
  env: {
    BROKER_RETENTION_CHECK_MS: '100',
    BROKER_RETENTION_ACKED_MS_MIN: '1000',
    SLUICE_ADMIN_KEY: ADMIN_KEY,
  },
})

async function call(method: string, url: string, body?: object, key = ADMIN_KEY): Promise<Fields> {
  return (
    await cluster.api.raw(method, url, body && JSON.stringify(body), { authorization: `Bearer ${key}` })
  ).body
}

const redrive = (topic: string, body = {}, key?: string) =>
  call('POST', `/topics/${topic}/redrive`, body, key)
const discard = (topic: string, body: object, key?: string) =>
  call('POST', `/topics/${topic}/discard`, body, key)
const keyFor = async (...scopes: readonly string[]) =>
  String((await call('POST', '/access-keys', { scopes }))['key'])
const messagesOf = async (topic: string): Promise<readonly Fields[]> =>
  ((await call('GET', `/topics/${topic}/messages`))['messages'] ?? []) as readonly Fields[]
const textsIn = (messages: readonly Fields[]): unknown[] => messages.map(({ message }) => message)
const textsOf = async (topic: string): Promise<unknown[]> => textsIn(await messagesOf(topic))

async function createTopic(topic: string, texts: readonly string[], settings: object = {}): Promise<void> {
  await call('POST', '/topics', { topic, partitions: 1, ...settings })
  for (const text of texts) await client.publish(topic, text, { key: 'k' })
}

/** Joins a group whose messages have one attempt. */
async function join(topic: string, group: string, settings: Fields = {}) {
  const registration = { topic, group, ack: 'each', deliveries_max: 1, ...settings }
  const { consumer_id } = await call('POST', '/consumer/register', registration)
  const deadTopic = (settings['dead_letter_topic'] as string | undefined) ?? `${topic}.dead`
  const post = (action: string, fields: object = {}) =>
    call('POST', `/consumer/${action}`, { consumer_id, topic, ...fields })
  const take = async (fields: object = {}): Promise<readonly Fields[]> =>
    (await post('consume', { max_messages: 100, ...fields }))['messages'] as readonly Fields[]
  return {
    post,
    take,
    /** Acknowledges every available message, and returns their texts. */
    async drain(): Promise<unknown[]> {
      const texts: unknown[] = []
      for (let messages = await take(); messages.length > 0; messages = await take()) {
        await post('ack', { ack_ids: messages.map(({ ack_id }) => ack_id) })
        texts.push(...textsIn(messages))
      }
      return texts
    },
    /** Nacks the next messages, and waits until each is in the dead-letter topic. */
    async fail(count = 1): Promise<void> {
      for (let i = 0; i < count; i++) {
        const before = (await messagesOf(deadTopic)).length
        const [message] = await take({ max_messages: 1, wait_ms: 20_000 })
        await post('nack', { ack_ids: [message!['ack_id']], error: 'down', stack: 'at handler' })
        await until(
          async () => (await messagesOf(deadTopic)).length > before,
          30_000,
          () => `${deadTopic} has no new dead letter`,
        )
      }
    },
  }
}

test('a redrive goes only to the groups that failed, and a message can fail and be redriven again', async () => {
  await createTopic('orders', ['a'])
  const [billing, mail, stock] = [
    await join('orders', 'billing'),
    await join('orders', 'mail'),
    await join('orders', 'stock'),
  ]
  expect(await billing.drain()).toEqual(['a'])
  await mail.fail()
  await stock.fail()
  expect((await messagesOf('orders.dead'))[0]!['headers']).toMatchObject({
    'dead-letter-group': 'mail',
    'dead-letter-deliveries': '1',
    'dead-letter-error': 'down',
    'dead-letter-stack': 'at handler',
  })
  expect(await redrive('orders.dead', { dry_run: true })).toMatchObject({ moved: 2, left: 2 })
  expect(await redrive('orders.dead')).toMatchObject({ moved: 2, republished: 0, skipped: 0, left: 0 })
  expect(await stock.drain()).toEqual(['a'])

  await mail.fail()
  expect(await redrive('orders.dead')).toMatchObject({ moved: 1, left: 0 })
  expect(await mail.take()).toMatchObject([{ message: 'a', offset: 0, delivery_count: 1 }])
  expect([await billing.drain(), await stock.drain()]).toEqual([[], []])
  expect(await textsOf('orders')).toEqual(['a'])
})

test('a redrive to the topic reaches every group, and unblocks the key of the original', async () => {
  await createTopic('news', ['a', 'b'])
  const [blocked, other] = [
    await join('news', 'blocked', { order: 'key', on_dead_letter: 'block' }),
    await join('news', 'other'),
  ]
  await other.drain()
  await blocked.fail()
  expect(await redrive('news.dead', { to: 'topic' })).toMatchObject({ moved: 1, republished: 1, left: 0 })
  expect([await blocked.drain(), await other.drain()]).toEqual([['b', 'a'], ['a']])
  expect((await messagesOf('news'))[2]).not.toHaveProperty('headers')
})

test('a blocked key continues in order after a redrive, and without the message after a discard', async () => {
  await createTopic('ledger', ['a', 'b', 'c'])
  const group = await join('ledger', 'books', { order: 'key', on_dead_letter: 'block' })
  await group.fail()
  expect(await group.take()).toEqual([])
  expect(await discard('ledger.dead', { offset: 0 })).toMatchObject({ left: 0 })
  await group.fail()
  await call('PATCH', '/groups/books', { deliveries_max: 9 })
  expect(await group.take()).toEqual([])
  expect(await redrive('ledger.dead')).toMatchObject({ moved: 1 })
  expect(await group.drain()).toEqual(['b', 'c'])
})

test('no redrive brings a deleted key back into a compacted topic', async () => {
  await createTopic('state', ['old address', ''], { retention_by_key: true })
  const group = await join('state', 'mail')
  await group.fail()
  expect(await redrive('state.dead', { to: 'topic' })).toMatchObject({
    code: 'INVALID_REQUEST',
    message: expect.stringContaining('compacted'),
  })
  await group.post('deregister', { force: true })
  expect(await redrive('state.dead')).toMatchObject({ code: 'INVALID_REQUEST' })
  expect([await textsOf('state'), await textsOf('state.dead')]).toEqual([
    ['old address', ''],
    ['old address'],
  ])
})

test('a dead letter whose original was deleted is republished only when no other consumer would receive it', async () => {
  await createTopic('short', ['a', 'b'])
  const [mail, other] = [await join('short', 'mail'), await join('short', 'other')]
  await mail.fail(2)
  await call('PATCH', '/topics/short', { retention_messages: 1 })
  await until(
    async () => (await textsOf('short')).length === 1,
    30_000,
    () => 'retention has deleted nothing',
  )
  await call('PATCH', '/topics/short', { retention_messages: null })
  expect(await redrive('short.dead')).toMatchObject({
    moved: 1,
    skipped: 1,
    left: 1,
    message: expect.stringContaining('its original message was deleted'),
  })
  expect(await mail.drain()).toEqual(['b'])
  await other.post('deregister', { force: true })
  expect(await redrive('short.dead')).toMatchObject({ moved: 1, republished: 1, left: 0 })
  expect(await mail.drain()).toEqual(['a'])
})

test('a topic that was created again does not redeliver its own message at the offset of an old dead letter', async () => {
  await createTopic('again', ['old'])
  await (await join('again', 'mail')).fail()
  await call('DELETE', '/topics/again')
  expect(await redrive('again.dead')).toMatchObject({ code: 'TOPIC_NOT_FOUND' })
  await createTopic('again', ['new'])
  const group = await join('again', 'mail')
  await group.drain()
  expect(await redrive('again.dead')).toMatchObject({ code: 'CONSUMER_NOT_FOUND' })
  expect(await group.drain()).toEqual([])
  expect(await discard('again.dead', { offset: 0 })).toMatchObject({ left: 0 })
})

test('a forged dead letter reopens nothing and blocks no real one, also after it was appended again', async () => {
  await createTopic('pay', ['a', 'b', 'c'])
  const group = await join('pay', 'mail')
  await group.fail()
  const headers = (await messagesOf('pay.dead'))[0]!['headers'] as Record<string, string>
  await discard('pay.dead', { offset: 0 })
  await client.publish('pay.dead', 'forged', { headers })
  expect(await redrive('pay.dead')).toMatchObject({ code: 'INVALID_REQUEST' })
  expect(await discard('pay.dead', { offset: 1 })).toMatchObject({ code: 'INVALID_REQUEST' })
  expect(await messagesOf('pay.dead')).toMatchObject([{ offset: 1 }])
  for (const text of ['b', 'c']) {
    await group.fail()
    expect(await redrive('pay.dead')).toMatchObject({ moved: 1, skipped: 1, left: 1 })
    const messages = await group.take({ max_messages: 1 })
    expect(textsIn(messages)).toEqual([text])
    await group.post('ack', { ack_ids: [messages[0]!['ack_id']] })
  }
  expect([await group.drain(), await textsOf('pay.dead')]).toEqual([[], ['forged']])
})

test('a dead letter of a forbidden topic blocks no other, and can be redriven later', async () => {
  const groups = []
  for (const topic of ['secret', 'open']) {
    await createTopic(topic, [topic])
    groups.push(await join(topic, 'shared', { dead_letter_topic: 'dead' }))
    await groups.at(-1)!.fail()
  }
  const narrow = await keyFor('admin:dead', 'publish:open')
  expect(await discard('dead', { offset: 0 }, narrow)).toMatchObject({ code: 'FORBIDDEN' })
  expect(await redrive('dead', {}, narrow)).toMatchObject({ moved: 1, skipped: 1, left: 1 })
  expect(await redrive('dead', {}, narrow)).toMatchObject({ code: 'FORBIDDEN' })
  expect([await groups[0]!.drain(), await groups[1]!.drain()]).toEqual([[], ['open']])
  expect(await redrive('dead')).toMatchObject({ moved: 1, republished: 0, left: 0 })
  expect(await groups[0]!.drain()).toEqual(['secret'])
})

test('discarding jobs needs the scopes of a retry', async () => {
  await createTopic('scoped', ['a'])
  await (await join('scoped', 'workers')).fail()
  const [{ job_id }] = (await call('GET', '/topics/scoped/jobs'))['jobs'] as [{ job_id: string }]
  const scopes = ['consume:scoped', 'publish:scoped', 'admin:scoped.dead']
  const one = (key: string) => call('POST', `/topics/scoped/jobs/${job_id}/discard`, {}, key)
  for (const missing of scopes) {
    const key = await keyFor(...scopes.filter((scope) => scope !== missing))
    expect([
      await one(key),
      await call('POST', '/topics/scoped/discard-jobs', { all: true }, key),
    ]).toMatchObject([{ code: 'FORBIDDEN' }, { code: 'FORBIDDEN' }])
  }
  expect(await one(await keyFor(...scopes))).toMatchObject({ discarded: true })
})

test('a key changes a group only in its own topics, and only to a dead-letter topic that it may publish to', async () => {
  for (const topic of ['mine', 'theirs']) {
    await createTopic(topic, [])
    await join(topic, 'both')
  }
  const key = await keyFor('consume:mine', 'publish:allowed')
  const alter = (body: object, query = '') => call('PATCH', `/groups/both${query}`, body, key)
  const forbidden = { code: 'FORBIDDEN' }
  expect(await alter({ lease_ms: 5000 }, '?topic=mine')).toMatchObject({ code: 'INVALID_REQUEST' })
  expect(await alter({ lease_ms: 5000 })).toMatchObject(forbidden)
  expect(await alter({ topic: 'mine', dead_letter_topic: 'theirs' })).toMatchObject(forbidden)
  const member = { topic: 'mine', group: 'both', ack: 'each', dead_letter_topic: 'theirs' }
  expect(await call('POST', '/consumer/register', member, key)).toMatchObject(forbidden)
  expect(await alter({ topic: 'mine', dead_letter_topic: 'allowed' })).toMatchObject({
    topics: [{ settings: { dead_letter_topic: 'allowed', lease_ms: 30_000 } }],
  })
})

test('discarded dead letters are hidden from every kind of consumer, and the others keep their offsets', async () => {
  await createTopic('jobs', ['a', 'b', 'c', 'd', 'e'])
  const group = await join('jobs', 'workers')
  await group.fail(5)
  expect(await redrive('jobs.dead', { offset: 1, dry_run: true })).toMatchObject({ moved: 1, left: 5 })
  expect(await redrive('jobs.dead', { offset: 1 })).toMatchObject({ moved: 1, left: 4 })
  expect(await discard('jobs.dead', { partition: 'jobs.dead.1', offset: 4 })).toMatchObject({ left: 3 })
  for (const offset of [1, 4, 5])
    expect(await discard('jobs.dead', { offset })).toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
  expect(await redrive('jobs.dead', { partition: 1 })).toMatchObject({
    code: 'INVALID_REQUEST',
    field: 'offset',
  })
  expect(await group.drain()).toEqual(['b'])

  await cluster.down()
  await cluster.up()
  expect((await messagesOf('jobs.dead')).map(({ offset }) => offset)).toEqual([0, 2, 3])
  const orders = (['any', 'key', 'partition', 'time'] as const).map((order) => ({ group: order, order }))
  await Promise.all(
    [{}, ...orders].map(async (options) => {
      const texts: string[] = []
      for await (const { text } of client.subscribe('jobs.dead', { follow: false, ...options }))
        texts.push(text)
      expect([options, texts]).toEqual([options, ['a', 'c', 'd']])
    }),
  )
  const manual = await join('jobs.dead', 'manual', { ack: 'manual', deliveries_max: null })
  expect(textsIn(await manual.take())).toEqual(['a', 'c', 'd'])
  await manual.post('ack', { partition: 1, offset: 3 })
  expect(await manual.take()).toEqual([])
  expect((await call('GET', '/groups/manual'))['topics']).toMatchObject([{ lag: 0 }])

  expect(await redrive('jobs.dead', { max_messages: 2 })).toMatchObject({ moved: 2, left: 1 })
  expect(await redrive('jobs.dead')).toMatchObject({ moved: 1, left: 0 })
  expect(await group.drain()).toEqual(['a', 'c', 'd'])
})

test('sluice topic redrive discards one dead letter, and redrives the rest', async () => {
  await createTopic('shell', ['a', 'b'])
  const group = await join('shell', 'workers')
  await group.fail(2)
  const env = { SLUICE_URL: `http://127.0.0.1:${cluster.port}`, SLUICE_KEY: ADMIN_KEY }
  const run = (...flags: readonly string[]) =>
    sluice(['topic', 'redrive', 'shell.dead', ...flags], cluster, env)
  expect(await run('--discard')).toMatchObject({ code: 1, output: expect.stringContaining('--offset') })
  expect(await run('--discard', '--offset', '0')).toMatchObject({ code: 0 })
  expect(await run()).toMatchObject({
    code: 0,
    output: expect.stringContaining('1 to the group that failed'),
  })
  expect(await group.drain()).toEqual(['b'])
})

const failedIn = async (topic: string): Promise<readonly string[]> =>
  ((await call('GET', `/topics/${topic}/jobs?state=failed`))['jobs'] as readonly Fields[]).map((job) =>
    String(job['job_id']),
  )
const becomes = (read: () => Promise<unknown>, expected: unknown) =>
  eventually(async () => expect(await read()).toEqual(expected), 30_000)

test('a job is failed for as long as its dead letter is stored, however that is removed', async () => {
  await createTopic('ends', ['a', 'b', 'c', 'd', 'e'])
  const group = await join('ends', 'workers', { result_retention_ms: 1000 })
  await group.fail(5)
  await delay(5000)
  const ids = await failedIn('ends')
  expect(ids).toHaveLength(5)
  await discard('ends.dead', { offset: 1 })
  await redrive('ends.dead', { offset: 2, to: 'topic' })
  expect(await failedIn('ends')).toEqual([ids[0], ids[3], ids[4]])
  await call('PATCH', '/groups/workers', { topic: 'ends', dead_letter_topic: 'elsewhere' })
  expect(await client.job(ids[3]!).retry()).toMatchObject({ retried: true })
  expect([await group.drain(), await textsOf('ends.dead')]).toEqual([
    ['d', 'c'],
    ['a', 'e'],
  ])
  await call('PATCH', '/topics/ends.dead', { retention_messages: 1 })
  await becomes(() => failedIn('ends'), [ids[4]])
  await call('DELETE', '/topics/ends.dead')
  await becomes(() => failedIn('ends'), [])
  for (const i of [0, 1, 2, 4]) expect(await client.job(ids[i]!).status()).toMatchObject({ state: 'unknown' })
})

test('the dead letter of a replayed job reruns nothing, and is removed', async () => {
  await createTopic('replay', ['a', 'b', 'c', 'd'])
  const group = await join('replay', 'workers')
  await group.fail(4)
  await group.post('seek', { partition: 1, offset: 1 })
  expect(await group.drain()).toEqual(['b', 'c', 'd'])
  await redrive('replay.dead', { offset: 1 })
  await redrive('replay.dead', { offset: 2, to: 'topic' })
  await becomes(() => textsOf('replay.dead'), ['a'])
  expect([await group.drain(), (await failedIn('replay')).length]).toEqual([[], 1])
})

test.each([
  ['any', {}],
  ['fair', { order: 'fair' }],
  ['blocking', { order: 'key', on_dead_letter: 'block' }],
])('%s: a failed job that one seek replays and the next passes is failed again', async (name, settings) => {
  const topic = `back-${name}`
  await createTopic(topic, ['a'], { retention_acked_ms: 1000 })
  const group = await join(topic, 'workers', settings)
  await group.fail()
  await becomes(async () => (await failedIn(topic)).length, 1)
  const job = client.job((await failedIn(topic))[0]!)
  const restart = () => cluster.down().then(() => cluster.up())
  const redriveTo = (to: string) => async () =>
    expect(await redrive(`${topic}.dead`, { to })).toMatchObject({ moved: 0, skipped: 1, left: 1 })
  for (const between of [
    () => undefined,
    redriveTo('group'),
    redriveTo('topic'),
    () => delay(5000),
    () => group.take(),
    restart,
  ]) {
    await group.post('seek', { to: 'earliest' })
    expect(await job.status()).toMatchObject({ state: 'waiting' })
    await between()
    await group.post('seek', { to: 'latest' })
    expect(await job.status()).toMatchObject({ state: 'failed', error: 'down', attempts: 1 })
  }
  await delay(5000)
  expect([await textsOf(`${topic}.dead`), await textsOf(topic)]).toEqual([['a'], ['a']])
  expect(await job.retry()).toMatchObject({ retried: true })
  expect([await group.drain(), await textsOf(`${topic}.dead`)]).toEqual([['a'], []])
})

test('a replayed job that completes, fails again or is cancelled loses its earlier dead letter', async () => {
  await createTopic('ended', ['fails', 'cancelled', 'completes'])
  const group = await join('ended', 'workers')
  await group.fail(3)
  await becomes(async () => (await failedIn('ended')).length, 3)
  const ids = await failedIn('ended')
  await group.post('seek', { to: 'earliest' })
  await group.post('nack', { ack_ids: [(await group.take({ max_messages: 1 }))[0]!['ack_id']] })
  await becomes(() => failedIn('ended'), [ids[0]])
  await client.job(ids[1]!).cancel()
  expect(await group.drain()).toEqual(['completes'])
  for (const to of ['earliest', 'latest']) await group.post('seek', { to })
  expect(await messagesOf('ended.dead')).toMatchObject([{ message: 'fails', offset: 3 }])
  expect(await failedIn('ended')).toEqual([ids[0]])
})

test('a replayed job that completes before a gap does not become failed again', async () => {
  await createTopic('gaps', ['a', 'deleted'], { retention_acked_ms: 1000 })
  const group = await join('gaps', 'workers')
  await group.fail()
  await group.drain()
  await becomes(() => textsOf('gaps'), ['a'])
  const [id] = await failedIn('gaps')
  await group.post('seek', { to: 'earliest' })
  await group.post('ack', { ack_ids: [(await group.take({ max_messages: 1 }))[0]!['ack_id']] })
  expect(await group.drain()).toEqual([])
  await becomes(() => textsOf('gaps.dead'), [])
  expect(await client.job(id!).status()).toMatchObject({ state: 'completed' })
})

test('finished messages are deleted after a failed one, which its group can retry after a restart', async () => {
  await createTopic('queue', ['a', 'b', 'c'], { retention_acked_ms: 1000 })
  const [group, other] = [await join('queue', 'workers'), await join('queue', 'other')]
  await group.fail()
  await Promise.all([group.drain(), other.drain()])
  await becomes(() => textsOf('queue'), ['a'])
  await cluster.down()
  await cluster.up()
  await client.publish('queue', 'd')
  expect(await client.job((await failedIn('queue'))[0]!).retry()).toMatchObject({ retried: true })
  expect([await group.drain(), await other.drain()]).toEqual([['a', 'd'], ['d']])
  await becomes(() => textsOf('queue'), [])
})

test('any number of retried or discarded jobs lose their dead letters', async () => {
  await createTopic('many', [])
  const jobs = Array.from({ length: 1200 }, (_, n) => ({ value: n, key: n % 8 === 0 ? 'kept' : 'retried' }))
  await client.publishAll('many', jobs)
  const group = await join('many', 'many')
  for (let taken = await group.take(); taken.length > 0; taken = await group.take())
    await group.post('nack', { ack_ids: taken.map(({ ack_id }) => ack_id) })
  const letterCount = async () =>
    ((await call('GET', '/group-stats'))['groups'] as readonly Fields[]).find(
      (one) => one['group'] === 'many',
    )?.['dead_letters']
  await becomes(letterCount, 1200)
  expect(await client.retryJobs('many', { group: 'many', key: 'retried' })).toMatchObject({ retried: 1050 })
  const offsets: number[] = []
  for await (const { offset } of client.subscribe('many.dead', { follow: false })) offsets.push(offset)
  expect(offsets).toHaveLength(150)
  expect(await discard('many.dead', { offset: offsets[7] })).toMatchObject({ left: 149 })
  await becomes(letterCount, 149)

  // The leader removes the dead letters of replayed jobs, while the oldest one holds the partition's start.
  await group.post('seek', { partition: 1, offset: 1 })
  await group.drain()
  await becomes(letterCount, 1)
  await cluster.down()
  await cluster.up()
  expect(await textsOf('many.dead')).toEqual(['0'])
  expect(await redrive('many.dead')).toMatchObject({ moved: 1, left: 0 })
})

test("a redrive for a replaced group's name selects the failures of its predecessors and successors", async () => {
  await createTopic('names', ['a', 'b'])
  await (await join('names', 'unrelated')).fail()
  await (await join('names', 'first')).fail()
  const second = await join('names', 'second', { start: { group: 'first' } })
  const third = await join('names', 'third', { start: { group: 'second' } })
  await third.fail()
  await second.post('deregister', { force: true })
  expect(await redrive('names.dead', { group: 'second' })).toMatchObject({ moved: 2, left: 1 })
  expect(await redrive('names.dead', { group: 'second' })).toMatchObject({ moved: 0, left: 1 })
  expect(await third.drain()).toEqual(['a', 'b'])
})

test.each(['key', 'partition'])(
  'in %s order, a dead letter whose original was compacted blocks until it is discarded',
  async (order) => {
    const topic = `superseded-${order}`
    await createTopic(topic, ['a'], { compacted: true })
    const group = await join(topic, 'workers', { order, on_dead_letter: 'block' })
    const take = () => group.take({ wait_ms: 2000, ...(order === 'partition' && { member: 'only' }) })
    await group.post('nack', { ack_ids: [(await take())[0]!['ack_id']] })
    await becomes(() => textsOf(`${topic}.dead`), ['a'])
    await client.publish(topic, 'b', { key: 'k' })
    await client.publish(topic, 'last', { key: 'other' })
    // Messages are compacted when they are ten minutes old, and the restart removes them from memory.
    await cluster.down()
    currentWorld().skip(11 * 60_000)
    await cluster.up()
    await becomes(() => textsOf(topic), ['b', 'last'])
    expect(textsIn(await take())).not.toContain('b')
    expect(await discard(`${topic}.dead`, { offset: 0 })).toMatchObject({ left: 0 })
    expect(textsIn(await take())).toContain('b')
  },
)
