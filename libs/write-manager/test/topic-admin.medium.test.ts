import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import { ScriptedBroker } from '@sluice/broker/testing'
import { decodeJson, encodeJson, RpcMethod } from '@sluice/contracts'
import { BrokerError, toTopicName } from '@sluice/domain'
import { delay, SeededRandom, systemClock } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { FEATURES } from '@sluice/metadata'
import { pino } from 'pino'
import { startWriteManager } from '../src/app.js'
import { readWriteManagerConfig } from '../src/config.js'
import { type Running, runWriteManager } from './running-write-manager.js'

let running: Running

beforeEach(async () => {
  running = await runWriteManager()
})

afterEach(() => running.stop())

describe('topics and producers', () => {
  test('a topic is created, listed and shown', async () => {
    const created = await running.request('POST', '/topics', { name: 'A' })
    expect(created.body).toMatchObject({
      status: 'success',
      topic: 'A',
      message: 'Topic A.1 created successfully',
    })
    await running.request('POST', '/topics', { topic: 'B', partitions: 2, replication_factor: 1 })
    const listed = await running.request('GET', '/topics')
    expect(listed.body).toMatchObject({
      topics: ['A', 'B'],
      details: [
        { name: 'A', partitions: ['A.1'], replication_factor: 3 },
        { name: 'B', partitions: ['B.1', 'B.2'], replication_factor: 1 },
      ],
    })
    expect((await running.request('GET', '/topics/B')).body).toMatchObject({
      topic: 'B',
      partitions: ['B.1', 'B.2'],
    })
  })

  test.each([{}, 7, { retention_acked_ms: 0 }, { retention_ms: 5, compacted: true }])(
    'the default retention %j is rejected',
    async (default_retention) => {
      expect((await running.request('PATCH', '/settings', { default_retention })).body).toMatchObject({
        code: 'INVALID_REQUEST',
      })
      expect((await running.request('GET', '/settings')).body).toHaveProperty('default_retention', {})
    },
  )

  test('the tombstone retention time is set and reset', async () => {
    const created = await running.request('POST', '/topics', { name: 'A', tombstone_retention_ms: 5000 })
    expect(created.body).toMatchObject({ tombstone_retention_ms: 5000 })
    const { body } = await running.request('PATCH', '/topics/A', { tombstone_retention_ms: null })
    expect(body).toMatchObject({ status: 'success' })
    expect(body).not.toHaveProperty('tombstone_retention_ms')
  })

  test('Kafka indexes skip a closing partition, and the health checks warn of what affects Kafka clients', async () => {
    const warnings = async (query = '') =>
      (await running.request('GET', `/health-checks${query}`)).body['topic_warnings']
    await running.request('POST', '/topics', { name: 'A' })
    await running.request('PATCH', '/topics/A', { partitions: 2 })
    expect(await warnings()).toBeUndefined()
    await running.request('PATCH', '/topics/A', { partitions: 1 })
    const closing = { topic: 'A', kind: 'partition-closing', reason: expect.stringContaining('A.2') }
    expect(await warnings()).toEqual([closing])
    await running.request('PATCH', '/topics/A', { partitions: 2 })
    expect((await running.request('GET', '/topics/A')).body['kafka_partitions']).toEqual([
      { name: 'A.1', index: 0 },
      { name: 'A.3', index: 1 },
    ])
    running.cluster.metadata.propose({
      kind: 'alter-topic',
      at: Date.now(),
      topic: 'A',
      fixedPartitions: true,
    })
    await eventually(async () =>
      expect(await warnings()).toMatchObject([closing, { kind: 'key-partitions-differ' }]),
    )
    expect(await warnings('?type=broker')).toBeUndefined()
  })

  test('the replication factor is changed, and the topic shows that the replicas have yet to follow', async () => {
    await running.request('POST', '/topics', { name: 'A' })
    const alter = (value: unknown) => running.request('PATCH', '/topics/A', { replication_factor: value })
    expect((await alter(1)).body).toMatchObject({
      replication_factor: 1,
      message: expect.stringContaining('in the background'),
    })
    expect((await running.request('GET', '/topics/A')).body).toMatchObject({
      replication_factor: 1,
      replicas: [{ name: 'A.1', brokers: [1, 2, 3] }],
      replication_settled: false,
    })
    expect((await alter(3)).body).toMatchObject({ replication_factor: 3, message: 'Topic A changed' })
    expect((await alter(4)).body).toMatchObject({ code: 'NOT_ENOUGH_BROKERS', field: 'replication_factor' })
    for (const invalid of [0, 10, 2.5, 'many'])
      expect(await alter(invalid)).toMatchObject({ status: 400, body: { field: 'replication_factor' } })
  })

  test('a partition is added', async () => {
    await running.request('POST', '/topics', { topic_name: 'A' })
    const added = await running.request('POST', '/partition', { topic_name: 'A' })
    expect(added.body).toMatchObject({ status: 'success', partition: 'A.2' })
  })

  test('a topic has a message size of its own, up to 10 MiB', async () => {
    const producer = await running.register('A')
    const alter = (limit: unknown) => running.request('PATCH', '/topics/A', { message_bytes_max: limit })
    const produce = (messages: readonly unknown[]) =>
      running.request('POST', '/producer/produce', { producer_id: producer, topic_name: 'A', messages })
    expect((await alter(10)).body).toMatchObject({ message_bytes_max: 10 })
    expect((await running.request('GET', '/topics/A')).body).toMatchObject({ message_bytes_max: 10 })
    expect((await produce(['x'.repeat(10), { message: 'ä'.repeat(4), key: 'kk' }])).status).toBe(200)
    expect(await produce(['x', { message: 'ä'.repeat(4), key: 'kkk' }])).toMatchObject({
      status: 413,
      body: {
        code: 'MESSAGE_TOO_LARGE',
        field: 'messages[1].message',
        outcome: 'no',
        message:
          "messages[1].message is 11 bytes including its key and headers; the limit is 10. Raise the topic's message_bytes_max (library: messageBytesMax, CLI: --message-bytes-max).",
      },
    })
    expect((await alter(null)).body).not.toHaveProperty('message_bytes_max')
    expect((await produce(['x'.repeat(11)])).status).toBe(200)
    for (const rejected of [
      await alter(10 * 1024 * 1024 + 1),
      await running.request('POST', '/topics', { name: 'B', message_bytes_max: 10 * 1024 * 1024 + 1 }),
    ])
      expect(rejected).toMatchObject({
        status: 400,
        body: {
          code: 'INVALID_REQUEST',
          field: 'message_bytes_max',
          message: expect.stringContaining('at most 10485760'),
        },
      })
    const created = await running.request('POST', '/topics', { name: 'B', message_bytes_max: 1024 * 1024 })
    expect(created.body).toMatchObject({ message_bytes_max: 1024 * 1024 })
  })

  test('compaction is enabled and disabled', async () => {
    const made = await running.request('POST', '/topics', { name: 'T', retention_by_key: true })
    expect(made.body).toMatchObject({ retention_by_key: true })
    const alter = (value: unknown) => running.request('PATCH', '/topics/T', { retention_by_key: value })
    expect((await alter(false)).body).not.toHaveProperty('retention_by_key')
    expect((await alter(true)).body).toMatchObject({ retention_by_key: true })
    expect((await running.request('GET', '/topics/T')).body).toMatchObject({ retention_by_key: true })
    expect((await alter(null)).body).not.toHaveProperty('retention_by_key')
    expect(await alter('newest')).toMatchObject({ status: 400, body: { field: 'retention_by_key' } })
  })

  test('a stale size limit does not reject a message', async () => {
    const producer = await running.register('A')
    await running.request('PATCH', '/topics/A', { message_bytes_max: 1 })
    let isHeld = true
    running.cluster.script = async (call, carryOut) => {
      const response = await carryOut()
      if (call.method === RpcMethod.META_VERSION) isHeld = false
      while (call.method === RpcMethod.META_FOLLOW && isHeld) await delay(5)
      return response
    }
    running.cluster.metadata.propose({
      kind: 'alter-topic',
      at: 1,
      topic: 'A',
      settings: { messageBytesMax: 2 },
    })
    const produce = { producer_id: producer, topic_name: 'A', message: 'xx' }
    expect((await running.request('POST', '/producer/produce', produce)).status).toBe(200)
  })

  test('a topic is deleted with its producers; one of the same name begins anew', async () => {
    const producer = await running.register('A')
    const produce = { producer_id: producer, topic_name: 'A', message: 'm' }
    expect((await running.request('POST', '/producer/produce', produce)).status).toBe(200)
    expect((await running.request('DELETE', '/topics/A')).body).toEqual({
      status: 'success',
      topic: 'A',
      message: 'Topic A deleted successfully',
    })
    expect((await running.request('GET', '/topics')).body).toMatchObject({ topics: [] })
    expect((await running.request('POST', '/producer/produce', produce)).body).toMatchObject({
      code: 'TOPIC_NOT_FOUND',
      field: 'topic_name',
    })
    for (const [path, code] of [
      ['/topics/A', 'TOPIC_NOT_FOUND'],
      ['/topics/a%20b', 'INVALID_REQUEST'],
    ])
      expect((await running.request('DELETE', path!)).body).toMatchObject({ status: 'failure', code })
    const again = await running.register('A')
    expect(again).toBe(producer + 1)
    expect((await running.request('POST', '/producer/produce', produce)).body).toMatchObject({
      code: 'PRODUCER_NOT_FOUND',
    })
    const stored = await running.request('POST', '/producer/produce', { ...produce, producer_id: again })
    expect(stored.body).toMatchObject({ partition: 'A.1', offset: 0 })
  })

  test('a creation whose response is lost succeeds, and creates the topic once', async () => {
    const { metadata } = running.cluster
    let proposals = 0
    running.cluster.script = async (call, carryOut) => {
      const response = await carryOut()
      if (call.method !== RpcMethod.META_PROPOSE || ++proposals > 1) return response
      throw new BrokerError('NOT_LEADER', 'leadership was lost', { outcome: 'unknown' })
    }
    const created = await running.request('POST', '/topics', { name: 'A', partitions: 2 })
    expect(created).toMatchObject({ status: 200, body: { topic: 'A', partitions: ['A.1', 'A.2'] } })
    expect(proposals).toBe(2)
    expect(metadata.state.topics()).toHaveLength(1)
    expect((await running.request('POST', '/topics', { name: 'A' })).body).toMatchObject({
      code: 'TOPIC_EXISTS',
    })
  })

  test.each([
    ['somebody else, earlier', -1, 'request x', 'TOPIC_EXISTS'],
    ['somebody else, in the same millisecond', 0, 'request x', 'TOPIC_EXISTS'],
    ['who cannot be told any more', 0, undefined, 'TIMEOUT'],
  ])('a topic that exists at the second attempt was created by %s', async (_who, before, by, code) => {
    const { metadata } = running.cluster
    let proposals = 0
    running.cluster.script = (call, carryOut) => {
      if (call.method !== RpcMethod.META_PROPOSE || ++proposals > 1) return carryOut()
      const { at } = decodeJson(call.payload) as { at: number }
      const who = by === undefined ? {} : { by }
      metadata.propose({ kind: 'create-topic', at: at + before, topic: 'A', partitions: 1, ...who })
      // Enough events to evict the topic's own from the audit trail.
      if (by === undefined)
        for (let i = 0; i < 2000; i++)
          metadata.propose({ kind: 'change-settings', at, deadAfterMs: { broker: 5000 + (i % 2) } })
      throw new BrokerError('NOT_LEADER', 'leadership was lost', { outcome: 'unknown' })
    }
    const { body } = await running.request('POST', '/topics', { name: 'A', partitions: 2 })
    expect(body).toMatchObject({ status: 'failure', code, outcome: code === 'TIMEOUT' ? 'unknown' : 'no' })
    expect(metadata.state.partitionsOf(toTopicName('A'))).toHaveLength(1)
  })

  test('a deletion whose response is lost is retried, and spares a newer topic of that name', async () => {
    const { metadata } = running.cluster
    for (const begins of [false, true]) {
      await running.request('POST', '/topics', { name: 'A' })
      let proposals = 0
      running.cluster.script = async (call, carryOut) => {
        const response = await carryOut()
        if (call.method !== RpcMethod.META_PROPOSE || ++proposals > 1) return response
        if (begins) metadata.propose({ kind: 'create-topic', at: 1, topic: 'A', partitions: 3 })
        throw new BrokerError('NOT_LEADER', 'leadership was lost', { outcome: 'unknown' })
      }
      expect(await running.request('DELETE', '/topics/A')).toMatchObject({
        status: 200,
        body: { topic: 'A' },
      })
      expect(proposals).toBe(2)
      expect(metadata.state.topics()).toHaveLength(begins ? 1 : 0)
    }
  })

  test('a manager with stale metadata deletes the recreated topic', async () => {
    await running.request('POST', '/topics', { name: 'A' })
    const { metadata } = running.cluster
    let isCutOff = true
    running.cluster.script = async (call, carryOut) => {
      if (call.method === RpcMethod.META_FOLLOW && isCutOff)
        throw new BrokerError('NOT_LEADER', 'no news here', { outcome: 'no' })
      if (call.method === RpcMethod.META_VERSION) isCutOff = false
      return carryOut()
    }
    await eventually(() => expect(running.cluster.callsOf(RpcMethod.META_FOLLOW).length).toBeGreaterThan(3))
    metadata.propose({ kind: 'delete-topic', at: 1, topic: 'A' })
    metadata.propose({ kind: 'create-topic', at: 1, topic: 'A', partitions: 3 })
    expect((await running.request('DELETE', '/topics/A')).status).toBe(200)
    expect(metadata.state.topics()).toEqual([])
  })

  test('queued messages are rejected when their topic is deleted', async () => {
    const producer = await running.register('A')
    running.cluster.script = (call, carryOut) => {
      if (call.method === RpcMethod.PRODUCE)
        throw new BrokerError('NO_QUORUM', 'no majority', { outcome: 'no' })
      return carryOut()
    }
    const message = { producer_id: producer, topic_name: 'A', message: 'm' }
    const first = running.request('POST', '/producer/produce', message)
    await eventually(() => expect(running.cluster.callsOf(RpcMethod.PRODUCE).length).toBeGreaterThan(0))
    const second = running.request('POST', '/producer/produce', message)
    expect((await running.request('DELETE', '/topics/A')).status).toBe(200)
    for (const response of [await first, await second])
      expect(response.body).toMatchObject({ code: 'TOPIC_NOT_FOUND' })
  })

  test("a topic's growth rule and partition count are changed", async () => {
    await running.request('POST', '/topics', { name: 'A', growth: 'bytes', growth_limit: 5000 })
    expect((await running.request('GET', '/topics/A')).body).toMatchObject({
      growth: 'bytes',
      growth_limit: 5000,
    })
    const change = { partitions: 4, growth: 'off', partitions_max: 8 }
    const changed = await running.request('PATCH', '/topics/A', change)
    expect(changed.body).toMatchObject({
      status: 'success',
      topic: 'A',
      partitions: ['A.1', 'A.2', 'A.3', 'A.4'],
      closing: [],
      key_partitions: 1,
      growth: 'off',
      partitions_max: 8,
    })
    expect(changed.body).not.toHaveProperty('growth_limit')
    expect(
      (await running.request('PATCH', '/topics/A', { partitions: 2, growth: 'default' })).body,
    ).toMatchObject({
      partitions: ['A.1', 'A.2'],
      closing: ['A.3', 'A.4'],
    })
    expect((await running.request('GET', '/topics/A')).body).not.toHaveProperty('growth')
    for (const [body, code, field] of [
      [{}, 'INVALID_REQUEST', 'partitions'],
      [{ name: 'B' }, 'INVALID_REQUEST', 'name'],
      [{ topic: 'B', partitions: 1 }, 'INVALID_REQUEST', 'topic'],
      [{ growth: 'bytes' }, 'INVALID_REQUEST', 'growth_limit'],
      [{ growth_limit: 5 }, 'INVALID_REQUEST', 'growth_limit'],
      [{ growth: 'often' }, 'INVALID_REQUEST', 'growth'],
      [{ partitions: 0 }, 'INVALID_REQUEST', 'partitions'],
      [{ partitions: 1000, growth: 'off' }, 'PARTITION_LIMIT', 'partitions'],
    ] as const)
      expect((await running.request('PATCH', '/topics/A', body)).body).toMatchObject({ code, field })
    expect((await running.request('GET', '/topics/A')).body).not.toHaveProperty('growth')
    expect((await running.request('PATCH', '/topics/B', { partitions: 2 })).body).toMatchObject({
      code: 'TOPIC_NOT_FOUND',
    })
    await running.request('POST', '/topics', { name: 'C', partitions: 3 })
    expect((await running.request('PATCH', '/topics/C', { partitions: 2 })).body).toMatchObject({
      code: 'PARTITION_LIMIT',
      field: 'partitions',
    })
  })

  test('a message goes elsewhere when its partition was closed before this manager heard of it', async () => {
    const producer = await running.register('A')
    await running.request('POST', '/partition', { topic_name: 'A' })
    await running.cluster.partition('A', 2).closePermanently()
    const message = { producer_id: producer, topic_name: 'A', message: 'm' }
    const close = { kind: 'close-partition', at: Date.now(), topic: 'A' } as const
    running.cluster.script = (call, carryOut) => {
      if (
        call.method === RpcMethod.META_VERSION &&
        running.cluster.metadata.state.closingTopics().length === 0
      )
        running.cluster.metadata.propose(close)
      return carryOut()
    }
    for (let i = 0; i < 4; i++)
      expect((await running.request('POST', '/producer/produce', message)).body).toMatchObject({
        partition: 'A.1',
      })
    const named = { ...message, partition: 2 }
    expect((await running.request('POST', '/producer/produce', named)).body).toMatchObject({
      code: 'PARTITION_CLOSED',
      field: 'partition',
    })
  })

  test('a message finds an open partition while its topic shrinks by one partition at a time', async () => {
    const producer = await running.register('A')
    await running.request('PATCH', '/topics/A', { partitions: 4 })
    for (const number of [2, 3, 4]) await running.cluster.partition('A', number).closePermanently()
    const message = { producer_id: producer, topic_name: 'A', message: 'm' }
    const publish = async () => (await running.request('POST', '/producer/produce', message)).body
    expect(await publish()).toMatchObject({ partition: 'A.1' })
    // Round robin now reaches A.2 and A.3. The manager first learns that A.4 is closed, and then that A.3 is.
    running.cluster.script = (call, carryOut) => {
      if (call.method === RpcMethod.META_VERSION)
        running.cluster.metadata.propose({ kind: 'close-partition', at: Date.now(), topic: 'A' })
      return carryOut()
    }
    expect(await publish()).toMatchObject({ partition: 'A.1' })
    expect(running.cluster.metadata.state.topic('A')!.closing).toHaveLength(2)
  })

  test('a publish fails if its partitions stay closed although the metadata lists them as open', async () => {
    const producer = await running.register('A')
    await running.cluster.partition('A', 1).closePermanently()
    const message = { producer_id: producer, topic_name: 'A', message: 'm' }
    expect((await running.request('POST', '/producer/produce', message)).body).toMatchObject({
      code: 'PARTITION_CLOSED',
      outcome: 'no',
    })
  })

  test('a producer is registered, with its topic when there is none; again it gets another id', async () => {
    const first = await running.request('POST', '/producer/register', { topic_name: 'A' })
    expect(first.body).toEqual({
      status: 'success',
      producer_id: 1,
      topic: 'A',
      message: 'Producer ID 1 registered for topic A',
    })
    expect((await running.request('POST', '/producer/register', { topic: 'A' })).body).toMatchObject({
      producer_id: 2,
    })
    expect((await running.request('GET', '/topics')).body).toMatchObject({ topics: ['A'] })
  })

  test('GET / describes how to start', async () => {
    expect((await running.request('GET', '/')).body).toMatchObject({ status: 'success', name: 'sluice' })
  })
})

describe('health', () => {
  test('the table shows brokers, producers and consumers as the metadata has them', async () => {
    const producer = await running.register('A')
    await running.request('POST', '/producer/produce', {
      producer_id: producer,
      topic_name: 'A',
      message: 'm',
    })
    const { body } = await running.request('GET', '/health-checks')
    const actors = body['health_checks'] as { type: string }[]
    expect(actors.filter(({ type }) => type === 'broker')).toHaveLength(3)
    expect(actors).toContainEqual({
      type: 'producer',
      id: producer,
      topic: 'A',
      last_seen_at: expect.any(String),
      status: 'alive',
      since: expect.any(String),
      reason: 'registered',
    })
    await eventually(() =>
      expect(running.cluster.activity).toMatchObject([{ producers: [[producer, expect.any(Number)]] }]),
    )
  })

  test('the table comes in pages, by type and by status', async () => {
    for (let i = 0; i < 5; i++) await running.register('A')
    const mark = { type: 'producer', id: 3, status: 'dead', reason: 'silent for 9 ms' } as const
    running.cluster.metadata.propose({ kind: 'mark', at: Date.now(), marks: [mark] })
    const rows: string[] = []
    let after = ''
    do {
      const { body } = await running.request('GET', `/health-checks?limit=3${after}`)
      for (const { type, id } of body['health_checks'] as { type: string; id: number }[])
        rows.push(`${type}/${id}`)
      after = body['next_after'] === null ? '' : `&after=${body['next_after'] as string}`
    } while (after !== '')
    expect(rows).toEqual(
      [1, 2, 3].map((id) => `broker/${id}`).concat([1, 2, 3, 4, 5].map((id) => `producer/${id}`)),
    )
    await eventually(async () => {
      const { body } = await running.request('GET', '/health-checks?type=producer&status=dead')
      expect(body['health_checks']).toMatchObject([{ id: 3, reason: 'silent for 9 ms' }])
    })
    for (const [query, field] of [
      ['type=x', 'type'],
      ['status=x', 'status'],
      ['limit=0', 'limit'],
      ['after=7', 'after'],
      ['first=1', 'first'],
    ])
      expect((await running.request('GET', `/health-checks?${query}`)).body).toMatchObject({
        code: 'INVALID_REQUEST',
        field,
      })
  })

  test('the audit trail is paged from either end, and filtered by kind, subject and time', async () => {
    await running.register('A')
    await running.request('POST', '/partition', { topic_name: 'A' })
    const mark = { type: 'broker', id: 2, status: 'dead', reason: 'silent for 9 ms' } as const
    running.cluster.metadata.propose({ kind: 'mark', at: Date.now(), marks: [mark] })
    const kindsOf = async (query: string): Promise<string[]> => {
      const { body } = await running.request('GET', `/audit-events?${query}`)
      return (body['audit_events'] as { kind: string }[]).map(({ kind }) => kind)
    }
    const story = ['cluster-founded', 'topic-created', 'partition-added', 'broker-dead']
    await eventually(async () => expect(await kindsOf('')).toEqual(story))
    expect(await kindsOf('order=newest')).toEqual([...story].reverse())
    expect(await kindsOf('after=1&limit=2')).toEqual(story.slice(1, 3))
    expect(await kindsOf('after=3&order=newest')).toEqual(['topic-created', 'cluster-founded'])
    expect(await kindsOf('kind=topic-created')).toEqual(['topic-created'])
    expect(await kindsOf('subject=partition/A.2')).toEqual(['partition-added'])
    expect(await kindsOf(`since=${Date.now() + 60_000}`)).toEqual([])
    expect(await kindsOf(`until=${Date.now() + 60_000}`)).toEqual(story)
    const { body } = await running.request('GET', '/audit-events?limit=1&kind=broker-dead')
    expect(body).toMatchObject({
      audit_events: [
        { id: 4, subject: 'broker/2', reason: 'silent for 9 ms', time: expect.any(String), by: null },
      ],
      next_after: null,
    })
    expect((await running.request('GET', '/audit-events?limit=2')).body['next_after']).toBe(2)
    for (const [query, field] of [
      ['order=x', 'order'],
      ['since=yesterday', 'since'],
      ['after=-1', 'after'],
      ['kind=', 'kind'],
    ])
      expect((await running.request('GET', `/audit-events?${query}`)).body).toMatchObject({
        code: 'INVALID_REQUEST',
        field,
      })
  })

  test('the audit trail names the request that changed a topic', async () => {
    const asked = (digit: string): Record<string, string> => ({ 'x-request-id': digit.repeat(32) })
    await running.request('POST', '/topics', { topic_name: 'A' }, asked('a'))
    await running.request('POST', '/partition', { topic_name: 'A' }, asked('b'))
    await running.request('PATCH', '/topics/A', { retention_ms: 60_000 }, asked('c'))
    await running.request('PATCH', '/topics/A', { partitions: 1 }, asked('d'))
    await running.request('DELETE', '/topics/A', undefined, asked('e'))
    const { body } = await running.request('GET', '/audit-events')
    const told = (body['audit_events'] as { kind: string; by: string | null }[]).slice(1)
    expect(told.map(({ kind, by }) => [kind, by])).toEqual([
      ['topic-created', `request ${'a'.repeat(32)}`],
      ['partition-added', `request ${'b'.repeat(32)}`],
      ['topic-changed', `request ${'c'.repeat(32)}`],
      ['topic-changed', `request ${'d'.repeat(32)}`],
      ['partition-closed', `request ${'d'.repeat(32)}`],
      ['topic-deleted', `request ${'e'.repeat(32)}`],
    ])
  })

  test('each actor type has its own inactivity timeout', async () => {
    const changed = await running.request('PATCH', '/settings', { dead_after_ms: { broker: 20_000 } })
    const dead_after_ms = { broker: 20_000, producer: 300_000, consumer: 300_000 }
    expect(changed.body).toMatchObject({ status: 'success', dead_after_ms })
    expect((await running.request('GET', '/settings')).body).toMatchObject({ dead_after_ms })
    expect((await running.request('PATCH', '/settings', { feature_level: 1 })).body).toMatchObject({
      feature_level: FEATURES.max,
    })
    expect(
      (await running.request('PATCH', '/settings', { feature_level: FEATURES.max + 1 })).body,
    ).toMatchObject({
      code: 'UNSUPPORTED_VERSION',
      field: 'feature_level',
    })
    expect((await running.request('GET', '/settings')).body).toMatchObject({ rebuild_after_ms: 20_000 })
    const later = await running.request('PATCH', '/settings', { rebuild_after_ms: 600_000 })
    expect(later.body).toMatchObject({ rebuild_after_ms: 600_000, dead_after_ms })
    for (const [body, field] of [
      [{ rebuild_after_ms: 999 }, 'rebuild_after_ms'],
      [{}, 'dead_after_ms'],
      [{ feature_level: 0 }, 'feature_level'],
      [{ dead_after_ms: {} }, 'dead_after_ms'],
      [{ dead_after_ms: { broker: 999 } }, 'broker'],
      [{ dead_after_ms: { reader: 1000 } }, 'reader'],
      [{ replication_factor: 1 }, 'replication_factor'],
    ] as const)
      expect((await running.request('PATCH', '/settings', body)).body).toMatchObject({
        code: 'INVALID_REQUEST',
        field,
      })
    expect((await running.request('GET', '/settings')).body).toMatchObject({ dead_after_ms })
  })

  test('the settings report the effective partition limit of a topic', async () => {
    const { partitions_per_topic_max: max } = (await running.request('GET', '/settings')).body
    const created = await running.request('POST', '/topics', { topic: 'full', partitions: max })
    expect(created.body).toMatchObject({ status: 'success' })
    const added = await running.request('POST', '/partition', { topic: 'full' })
    expect(added.body).toMatchObject({ code: 'PARTITION_LIMIT' })
  })

  test('a write manager that has no metadata yet is alive but not ready', async () => {
    const lonely = await startWriteManager(
      readWriteManagerConfig({
        WRITE_MANAGER_PORT: '0',
        SLUICE_CLUSTER_ID: 'x',
        SLUICE_BROKERS: '127.0.0.1:1',
      }),
      { clock: systemClock, random: new SeededRandom(3), logger: pino({ level: 'silent' }) },
    )
    try {
      expect((await lonely.app.inject('/health/live')).statusCode).toBe(200)
      const ready = await lonely.app.inject('/health/ready')
      expect(ready.statusCode).toBe(503)
      expect(ready.json()).toMatchObject({ status: 'failure', component: 'write-manager', retriable: true })
    } finally {
      await lonely.stop()
    }
  })

  test('an incomplete configuration reports every missing setting', () => {
    expect(() => readWriteManagerConfig({ WRITE_MANAGER_PORT: 'x' })).toThrow(
      /WRITE_MANAGER_PORT must be[^]*SLUICE_CLUSTER_ID is not set[^]*SLUICE_BROKERS is not set/,
    )
  })
})

describe('POST /broker', () => {
  let joins: unknown[]
  let node: ScriptedBroker
  let info: Record<string, unknown>
  let joinFailures: number

  beforeEach(async () => {
    joins = []
    joinFailures = 0
    info = {
      clusterId: '',
      nodeUuid: 'uuid-new',
      brokerId: null,
      protocol: 1,
      state: 'waiting',
      features: FEATURES,
      groups: 0,
      led: 0,
    }
    node = new ScriptedBroker({
      nodeId: 'waiting',
      clusterId: () => String(info['clusterId']),
      respond: (method, payload) => {
        if (method === RpcMethod.NODE_INFO) return encodeJson(info)
        if (joinFailures-- > 0) throw new BrokerError('STORAGE_FAILED', 'disk', { outcome: 'no' })
        joins.push(decodeJson(payload))
        return encodeJson({})
      },
    })
    await node.start()
  })

  afterEach(() => node.stop())

  function brokerCount(): number {
    return [...running.cluster.metadata.state.brokers()].length
  }

  test('a process of another version is not added while the cluster is at a level that it does not know', async () => {
    for (const features of [
      undefined,
      { min: 1, max: 1 },
      { min: FEATURES.max + 1, max: FEATURES.max + 1 },
    ]) {
      info = { ...info, features }
      expect((await running.request('POST', '/broker', { port: node.port })).body).toMatchObject({
        code: 'UNSUPPORTED_VERSION',
        field: 'port',
        outcome: 'no',
      })
    }
    expect(brokerCount()).toBe(3)
    expect(joins).toEqual([])
  })

  test('a waiting process gets an id and joins', async () => {
    const response = await running.request('POST', '/broker', { port: node.port })
    expect(response.body).toEqual({
      status: 'success',
      broker_id: 4,
      message: 'Broker ID 4 created successfully',
    })
    expect(joins).toMatchObject([{ clusterId: running.cluster.clusterId, brokerId: 4 }])
    expect((joins[0] as { brokers: unknown[] }).brokers).toHaveLength(4)
    expect((await running.request('GET', '/brokers')).body['brokers']).toContainEqual(
      expect.objectContaining({ broker_id: 4, host: '127.0.0.1', port: node.port, status: 'alive' }),
    )
  })

  test('joining is retried, and a request after a failure resumes with the same id', async () => {
    joinFailures = 2
    expect((await running.request('POST', '/broker', { port: node.port })).body).toMatchObject({
      broker_id: 4,
    })
    joinFailures = 5
    info['nodeUuid'] = 'uuid-other'
    await running.cluster.broker(3).stop()
    const other = await running.request('POST', '/broker', { host: 'localhost', port: node.port })
    expect(other).toMatchObject({ status: 503, body: { code: 'STORAGE_FAILED', outcome: 'unknown' } })
    const again = await running.request('POST', '/broker', { host: 'localhost', port: node.port })
    expect(again.body).toMatchObject({ broker_id: 5 })
    expect(brokerCount()).toBe(5)
  })

  test('nothing listens there: BROKER_UNREACHABLE, the field named, nothing changed', async () => {
    await node.stop()
    const response = await running.request('POST', '/broker', { port: node.port })
    expect(response).toMatchObject({
      status: 502,
      body: { code: 'BROKER_UNREACHABLE', field: 'port', component: 'broker', outcome: 'no' },
    })
    expect(brokerCount()).toBe(3)
  })

  test('a broker of another cluster is rejected without a change', async () => {
    info = { ...info, clusterId: 'another', brokerId: 1, state: 'serving' }
    const response = await running.request('POST', '/broker', { port: node.port })
    expect(response).toMatchObject({
      status: 409,
      body: { code: 'BROKER_REFUSED', field: 'port', outcome: 'no' },
    })
    expect(brokerCount()).toBe(3)
  })

  test('a broker of another version is rejected without a change', async () => {
    info['protocol'] = 2
    const response = await running.request('POST', '/broker', { port: node.port })
    expect(response).toMatchObject({
      status: 409,
      body: { code: 'BROKER_REFUSED', field: 'port', outcome: 'no' },
    })
    expect(response.body['message']).toContain('version 2')
    expect(brokerCount()).toBe(3)
  })

  test('a removed broker is rejected without a change until its directory is empty', async () => {
    info = { ...info, clusterId: running.cluster.clusterId, brokerId: 9, state: 'serving' }
    const response = await running.request('POST', '/broker', { port: node.port })
    expect(response).toMatchObject({
      status: 409,
      body: { code: 'BROKER_REFUSED', field: 'port', outcome: 'no' },
    })
    expect(response.body['message']).toContain('empty data directory')
    expect([brokerCount(), joins]).toEqual([3, []])
  })

  test("an empty disk at a broker's address is rejected without a change", async () => {
    await running.request('POST', '/broker', { port: node.port })
    info['nodeUuid'] = 'uuid-of-an-empty-disk'
    const response = await running.request('POST', '/broker', { port: node.port })
    expect(response).toMatchObject({
      status: 409,
      body: { code: 'BROKER_REFUSED', field: 'port', outcome: 'no' },
    })
    expect(response.body['message']).toContain('broker 4')
    expect([brokerCount(), joins.length]).toEqual([4, 1])
  })

  test('a broker of this cluster exists already', async () => {
    const response = await running.request('POST', '/broker', { port: running.cluster.broker(2).port })
    expect(response).toMatchObject({
      status: 409,
      body: { code: 'BROKER_EXISTS', field: 'port', outcome: 'no' },
    })
    expect(brokerCount()).toBe(3)
  })
})
