import { afterAll, beforeAll, describe, expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { Api, type Reply } from '../../../src/harness/api.js'
import { cluster, useCluster } from '../fixture.js'

const ADMIN_KEY = 'x'.repeat(40)
const MIB = 1024 * 1024

useCluster({ env: { SLUICE_WRITE_MANAGER_COUNT: '2', SLUICE_ADMIN_KEY: ADMIN_KEY } })

async function asAdmin<Body>(method: string, url: string, body?: object): Promise<Body> {
  const headers = { authorization: `Bearer ${ADMIN_KEY}` }
  const response = await cluster.api.raw(method, url, body && JSON.stringify(body), headers)
  if (response.status !== 200) throw new Error(`${method} ${url} failed: ${JSON.stringify(response.body)}`)
  return response.body as Body
}

function keyFor(...scopes: readonly string[]): Promise<{ key: string; key_id: string }> {
  return asAdmin('POST', '/access-keys', { scopes })
}

async function topicNames(): Promise<readonly string[]> {
  return (await asAdmin<{ topics: string[] }>('GET', '/topics')).topics
}

async function storedIn(topic: string): Promise<readonly string[]> {
  const { consumer_id } = await asAdmin<{ consumer_id: number }>('POST', '/consumer/register', { topic })
  const values: string[] = []
  for (;;) {
    const { messages } = await asAdmin<{ messages: { message: string }[] }>('POST', '/consumer/consume', {
      topic,
      consumer_id,
      max_messages: 1000,
      wait_ms: 1,
    })
    if (messages.length === 0) return values
    values.push(...messages.map(({ message }) => message))
  }
}

function publishWith(
  api: Api,
  topic: string,
  body: object | undefined,
  headers: object = {},
): Promise<Reply> {
  const all = { authorization: `Bearer ${ADMIN_KEY}`, ...headers }
  return api.raw('POST', `/topics/${topic}/messages`, body && JSON.stringify(body), all)
}

// The load balancer relays the request in a frame, whereas a write manager's own port serves it as plain HTTP.
describe.each(['load-balancer', 'write-manager'])('a publish to a %s', (kind) => {
  let api: Api
  beforeAll(() => void (api = new Api(cluster.process(kind).port)))
  afterAll(() => api.close())
  const publish = (topic: string, body?: object, headers?: object): Promise<Reply> =>
    publishWith(api, topic, body, headers)

  test('creates its topic once, in the name of its key, and registers no producer', async () => {
    const topic = `${kind}.new`
    const { key, key_id } = await keyFor(`publish:${topic}`)
    const values = Array.from({ length: 20 }, (_, n) => String(n))
    const responses = await Promise.all(
      values.map((message) => publish(topic, { message }, { authorization: `Bearer ${key}` })),
    )
    const stored = await storedIn(topic)
    expect(stored).toHaveLength(values.length)
    expect(responses.map(({ body }) => stored[body['offset'] as number])).toEqual(values)
    expect(await asAdmin('GET', `/audit-events?subject=topic/${topic}`)).toMatchObject({
      audit_events: [{ kind: 'topic-created', by: expect.stringContaining(key_id) }],
    })
    expect(await asAdmin('GET', '/health-checks?type=producer')).toMatchObject({ health_checks: [] })
  })

  test('creates a deleted topic again', async () => {
    const topic = `${kind}.deleted`
    await publish(topic, { message: 'old' })
    await asAdmin('DELETE', `/topics/${topic}`)
    expect(await publish(topic, { message: 'new' })).toMatchObject({ status: 200, body: { offset: 0 } })
    expect(await storedIn(topic)).toEqual(['new'])
  })

  test.each<[string, object | undefined, object]>([
    ['no body', undefined, { code: 'INVALID_REQUEST' }],
    ['no message', {}, { field: 'message' }],
    ['a producer', { message: '', producer_id: 1 }, { field: 'producer_id' }],
    ['a previous request', { message: '', after: '0'.repeat(32) }, { field: 'after' }],
    ['a message id', { message: '', message_id: 'a' }, { message: expect.stringContaining('dedup_key') }],
    [
      'a message id in a batch',
      { messages: ['', { message: '', message_id: 'a' }] },
      { field: 'messages[1].message_id' },
    ],
    ['a second topic', { message: '', topic: 'other' }, { field: 'topic' }],
    ['too large a message', { message: 'x'.repeat(2 * MIB) }, { code: 'MESSAGE_TOO_LARGE' }],
    ['too late a due time', { message: '', deliver_at: '2200-01-01T00:00:00Z' }, { field: 'deliver_at' }],
    ['a partition that a new topic lacks', { message: '', partition: 2 }, { code: 'TOPIC_NOT_FOUND' }],
  ])('with %s is rejected, and creates no topic', async (_, body, error) => {
    expect((await publish('rejected', body)).body).toMatchObject({
      status: 'failure',
      outcome: 'no',
      ...error,
    })
    expect(await topicNames()).not.toContain('rejected')
  })

  test.each(['a%20b', ':topic', 'kafka:groups', '%7Btopic%7D'])(
    'to the invalid name %s is rejected',
    async (topic) => {
      expect((await publish(topic, { message: '' })).body).toMatchObject({
        code: 'INVALID_REQUEST',
        field: 'topic',
      })
    },
  )

  test('with a query is rejected, because its options would be ignored', async () => {
    const { key } = await keyFor('publish:queried')
    const response = await api.raw('POST', '/topics/queried/messages?delay_ms=5000', '{"message":""}', {
      authorization: `Bearer ${key}`,
    })
    expect(response.body).toMatchObject({ code: 'INVALID_REQUEST', field: 'delay_ms' })
    expect(await topicNames()).not.toContain('queried')
  })

  test('needs the scope publish for the topic in its path', async () => {
    const { key } = await keyFor('consume:*', 'publish:mine')
    const headers = { authorization: `Bearer ${key}` }
    for (const response of [
      await publish('theirs', { message: '' }, headers),
      await publish('theirs', { message: '', topic: 'mine' }, headers),
      // The same path has a GET route, which `consume` allows.
      await api.raw('POST', '/topics/theirs/messages?message=x', undefined, headers),
    ])
      expect(response.body).toMatchObject({ code: 'FORBIDDEN' })
    expect(await topicNames()).not.toContain('theirs')
  })
})

test('a publish is deduplicated by its idempotency key, a dedup key or a source position', async () => {
  const topic = 'once'
  for (const [body, headers] of [
    [{ messages: ['a', { message: 'b', key: 'k' }] }, { 'idempotency-key': 'one' }],
    [{ message: 'c', dedup_key: 'c' }, {}],
    [{ message: 'd', source: { id: 'import', position: 1 } }, {}],
    [{ message: 'later', delay_ms: 86_400_000, dedup_key: 'later' }, {}],
  ] as const) {
    expect(JSON.stringify(await publishWith(cluster.api, topic, body, headers))).toMatch(
      /^\{"status":200(?!.*"duplicate")/,
    )
    expect(JSON.stringify(await publishWith(cluster.api, topic, body, headers))).toMatch(
      /^\{"status":200.*"duplicate":true/,
    )
  }
  expect(await storedIn(topic)).toEqual(['a', 'b', 'c', 'd'])
})

test('each message is stored once and in order while write managers and the leader are killed', async () => {
  const values = Array.from({ length: 300 }, (_, n) => String(n))
  for (const [n, message] of values.entries()) {
    const published = eventually(async () => {
      const response = await publishWith(cluster.api, 'kills', { message }, { 'idempotency-key': message })
      expect(response).toMatchObject({ status: 200, body: { offset: n } })
    }, 60_000)
    if (n === 150) cluster.kill(await cluster.leaderOf('kills.1'))
    else if (n % 100 === 0) cluster.kill(cluster.process('write-manager'))
    await published
  }
  expect(await storedIn('kills')).toEqual(values)
})
