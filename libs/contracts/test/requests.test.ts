import { describe, expect, test } from '@jest/globals'
import {
  API,
  errorBody,
  parseAck,
  parseConsumeRequest,
  parseProduceRequest,
  newLeaseTerms,
  PROBLEMS,
  problemDetails,
  sizeRejection,
  toBrokerError,
} from '@sluice/contracts'
import { BrokerError, ERROR_CODES, type ErrorCode } from '@sluice/domain'
import { bodyParser } from './parse.js'

const parseAddBroker = bodyParser(API.addBroker)
const parseAlterTopic = bodyParser(API.alterTopic, { topic: 'a' })
const parseConsumerRequest = bodyParser(API.size)
const parseCreateTopic = bodyParser(API.createTopic)
const parseMaintenance = bodyParser(API.setMaintenance, { broker_id: 1 })
const parseRebalance = bodyParser(API.rebalance)
const parseRegisterConsumer = bodyParser(API.registerConsumer)
const parseSeek = bodyParser(API.seek)
const parseSettingsChange = bodyParser(API.changeSettings)
const parseTopicRequest = bodyParser(API.addPartition)

const produce = (fields: object): unknown =>
  parseProduceRequest({ producer_id: 1, topic_name: 'a', message: 'm', ...fields })
const rejected = (code: string, field?: string): unknown =>
  expect.objectContaining({ code, ...(field === undefined ? {} : { field }) })

describe('produce', () => {
  test('takes a tombstone as a null value, unless it has a value', () => {
    for (const message of [undefined, '', new Uint8Array()])
      expect(produce({ message, tombstone: true })).toMatchObject({ messages: [{ value: null }] })
    expect(produce({ message: '', tombstone: false })).toMatchObject({ messages: [{ value: '' }] })
    for (const fields of [{ tombstone: true }, { tombstone: 1 }])
      expect(() => produce(fields)).toThrow(rejected('INVALID_REQUEST', 'tombstone'))
  })

  test('takes one message, ids as numbers or digits, and both spellings of the topic', () => {
    expect(parseProduceRequest({ producer_id: '7', topic: 'a', message: 'm' })).toEqual({
      producerId: 7,
      topic: 'a',
      topicField: 'topic',
      single: true,
      messages: [
        { value: 'm', key: undefined, headers: undefined, timestamp: undefined, partition: undefined },
      ],
    })
  })

  test('accepts a list of strings and objects', () => {
    const request = parseProduceRequest({
      producer_id: 1,
      topic_name: 'a',
      messages: [
        'x',
        {
          message: 'y',
          key: 'k',
          partition: 'a.2',
          timestamp: '2026-01-01T00:00:00Z',
          headers: { h: '1' },
        },
      ],
    })
    expect(request.single).toBe(false)
    expect(request.messages[1]).toEqual({
      value: 'y',
      key: 'k',
      headers: { h: '1' },
      timestamp: Date.UTC(2026, 0, 1),
      partition: 2,
    })
  })

  test('takes bytes as base64', () => {
    const request = produce({ message: undefined, message_base64: 'AAEC' }) as {
      messages: { value: Uint8Array }[]
    }
    expect([...request.messages[0]!.value]).toEqual([0, 1, 2])
  })

  test('measures messages in bytes of UTF-8, with key and headers', () => {
    const check = (fields: object): unknown =>
      sizeRejection(parseProduceRequest({ producer_id: 1, topic_name: 'a', ...fields }), 100)
    expect(check({ message: 'x'.repeat(100) })).toBeUndefined()
    for (const fields of [
      { message: 'x'.repeat(101) },
      { message: 'ä'.repeat(51) },
      { message: 'x'.repeat(99), key: 'kk' },
      { message: '', headers: { a: 'x'.repeat(100) } },
    ])
      expect(check(fields)).toMatchObject({ code: 'MESSAGE_TOO_LARGE', field: 'message' })
  })

  test.each([
    [{ producer_id: undefined }, 'producer_id'],
    [{ producer_id: 'x' }, 'producer_id'],
    [{ topic_name: undefined }, 'topic_name'],
    [{ topic_name: 5 }, 'topic_name'],
    [{ message: undefined }, 'message'],
    [{ message: 5 }, 'message'],
    [{ message: null }, 'message'],
    [{ message_base64: 'AAEC' }, 'message_base64'],
    [{ message: undefined, message_base64: 'A' }, 'message_base64'],
    [{ key: 5 }, 'key'],
    [{ headers: [] }, 'headers'],
    [{ headers: { h: 5 } }, 'headers.h'],
    [{ timestamp: 'yesterday' }, 'timestamp'],
    [{ timestamp: -1 }, 'timestamp'],
    [{ partition: 0 }, 'partition'],
    [{ partition: 'b.1' }, 'partition'],
    [{ message_id: '' }, 'message_id'],
    [{ message_id: 5 }, 'message_id'],
    [{ message_id: 'x'.repeat(201) }, 'message_id'],
    [{ message_id: 'x', message: undefined, messages: ['a'] }, 'message_id'],
    [{ headers: { 'sluice.runs': 'mine' } }, 'headers.sluice.runs'],
    [{ messages: ['x'] }, 'message'],
    [{ message: undefined, messages: [] }, 'messages'],
    [{ message: undefined, messages: 'x' }, 'messages'],
    [{ message: undefined, messages: ['x', 5] }, 'messages[1]'],
    [{ message: undefined, messages: [{ message: 5 }] }, 'messages[0].message'],
    [{ message: undefined, messages: [{ message: 'x', colour: 1 }] }, 'messages[0].colour'],
  ])('%j is rejected naming %s', (fields, field) => {
    expect(() => produce(fields)).toThrow(rejected('INVALID_REQUEST', field))
  })

  test.each([null, 5, 'text', [], undefined])('a body of %j is rejected', (body) => {
    expect(() => parseProduceRequest(body)).toThrow(rejected('INVALID_REQUEST'))
  })
})

describe('a time', () => {
  const ms = Date.UTC(2026, 1, 28, 9, 30)

  test.each([
    [ms, ms],
    [String(ms), ms],
    ['2026-02-28T09:30Z', ms],
    ['2026-02-28T09:30:00.000000Z', ms],
    ['2026-02-28t09:30:00z', ms],
    ['2026-02-28 09:30:00+00:00', ms],
    ['2026-02-28T10:30:00+01:00', ms],
    ['2026-02-28T10:30:00+0100', ms],
    ['2026-02-28 10:30:00+01', ms],
    ['2026-02-28T06:00:00-03:30', ms],
    // A plus that a query has not escaped.
    ['2026-02-28T10:30:00 01:00', ms],
    ['2026-02-28T09:30:00.5Z', ms + 500],
  ])('%j is accepted', (timestamp, expected) => {
    expect(produce({ timestamp })).toMatchObject({ messages: [{ timestamp: expected }] })
  })

  test.each([
    '2026-02-29T09:30:00Z',
    '2026-04-31 09:30:00+01',
    '2026-13-01T00:00:00Z',
    '2026-02-28T25:00:00Z',
    '2026-02-28T09:30:00',
    '2026-02-28',
    '28.02.2026 09:30 Z',
    '2026-02-28T09:30 PM Z',
    1.5,
    true,
  ])('%j is rejected', (timestamp) => {
    expect(() => produce({ timestamp })).toThrow(rejected('INVALID_REQUEST', 'timestamp'))
  })
})

describe('null is absent', () => {
  const of = { consumer_id: 1, topic_name: 'a' }
  const nothing = {
    key: null,
    key_base64: null,
    partition: null,
    headers: null,
    timestamp: null,
    message_id: null,
  }

  test.each<[string, (fields: object) => unknown, object, object]>([
    ['produce', produce, {}, { ...nothing, message_base64: null, messages: null, topic: null }],
    [
      'produce, in a list',
      (fields) => produce({ message: null, messages: [{ message: 'm', ...fields }] }),
      {},
      nothing,
    ],
    ['produce, in headers', produce, { headers: { a: '1' } }, { headers: { a: '1', b: null } }],
    [
      'register a consumer',
      parseRegisterConsumer,
      { topic: 'a' },
      { topic: 'a', topic_name: null, start: null, ack: null, auto_offset_reset: null },
    ],
    ['consume', parseConsumeRequest, of, { ...of, max_messages: null, wait_ms: null }],
    ['seek', parseSeek, { ...of, to: 'latest' }, { ...of, to: 'latest', partition: null, offset: null }],
    [
      'create a topic',
      parseCreateTopic,
      { name: 'a' },
      {
        name: 'a',
        partitions: null,
        replication_factor: null,
        growth: null,
        growth_limit: null,
        partitions_max: null,
      },
    ],
    ['add a broker', parseAddBroker, { port: 1 }, { port: 1, host: null }],
    ['rebalance', parseRebalance, {}, { dry_run: null, moves_at_once: null, move_timeout_ms: null }],
    ['maintenance', parseMaintenance, { broker_id: 1 }, { broker_id: 1, enabled: null }],
    [
      'settings',
      parseSettingsChange,
      { rebuild_after_ms: 5000 },
      { rebuild_after_ms: 5000, dead_after_ms: { broker: null }, feature_level: null },
    ],
  ])('%s', (_name, parse, without, withNull) => {
    expect(parse(withNull)).toEqual(parse(without))
  })

  test('also in a required field', () => {
    expect(() => parseAck({ ...of, partition: 1, offset: null })).toThrow(
      rejected('INVALID_REQUEST', 'offset'),
    )
    expect(() => produce({ producer_id: null })).toThrow(rejected('INVALID_REQUEST', 'producer_id'))
  })

  test('and does not hide the same field in another part of the request', () => {
    const parts = { query: { broker_id: '1', force: 'true' }, body: { force: null } }
    expect(API.removeBrokerByBody.request.parse(parts)).toEqual({ brokerId: 1, force: true })
  })
})

describe('consumers', () => {
  test('queries and bodies mean the same', () => {
    const expected = { consumerId: 3, topic: 'a', topicField: 'topic_name', messagesMax: 10, waitMs: 500 }
    expect(parseConsumeRequest({ consumer_id: 3, topic_name: 'a', max_messages: 10, wait_ms: 500 })).toEqual(
      expected,
    )
    expect(
      parseConsumeRequest({ consumer_id: '3', topic_name: 'a', max_messages: '10', wait_ms: '500' }),
    ).toEqual(expected)
    expect(parseConsumeRequest({ consumer_id: 3, topic: 'a' })).toMatchObject({
      messagesMax: undefined,
      waitMs: 0,
    })
    expect(parseConsumerRequest({ consumer_id: 3, topic: 'a' })).toMatchObject({
      consumerId: 3,
      topicField: 'topic',
    })
  })

  test.each([
    [{ max_messages: 0 }, 'max_messages'],
    [{ max_messages: 10_001 }, 'max_messages'],
    [{ wait_ms: 30_001 }, 'wait_ms'],
    [{ wait_ms: 'soon' }, 'wait_ms'],
    [{ consumer_id: {} }, 'consumer_id'],
    [{ colour: 1 }, 'colour'],
  ])('%j is rejected naming %s', (fields, field) => {
    expect(() => parseConsumeRequest({ consumer_id: 1, topic_name: 'a', ...fields })).toThrow(
      rejected('INVALID_REQUEST', field),
    )
  })

  test('registration accepts a start position and an acknowledgement mode', () => {
    expect(parseRegisterConsumer({ topic_name: 'a' })).toMatchObject({
      start: undefined,
      ack: 'auto',
    })
    expect(parseRegisterConsumer({ topic: 'a', start: 'latest', ack: 'manual' })).toMatchObject({
      start: { kind: 'latest' },
      ack: 'manual',
    })
    expect(parseRegisterConsumer({ topic: 'a', start: 1000 })).toMatchObject({
      start: { kind: 'time', ms: 1000 },
    })
    const each = { topic: 'a', ack: 'each' }
    const termsOf = (body: object): object => {
      const { topic, settings } = parseRegisterConsumer(body)
      return newLeaseTerms(topic, settings, { featureLevel: 12 })
    }
    expect(termsOf({ ...each, order: 'time' })).toMatchObject({ windowMs: 1000 })
    expect(termsOf({ ...each, order: 'time', window_ms: 50 })).toMatchObject({ windowMs: 50 })
    for (const [fields, field] of [
      [{ topic: 'a', order: 'time' }, 'order'],
      [{ topic: 'a', ack: 'manual', order: 'time' }, 'order'],
      [{ ...each, window_ms: 50 }, 'window_ms'],
      [{ ...each, order: 'time', window_ms: 0 }, 'window_ms'],
      [{ ...each, on_dead_letter: 'block' }, 'on_dead_letter'],
      [{ ...each, dead_letter_topic: 'a' }, 'dead_letter_topic'],
    ] as const)
      expect(() => termsOf(fields)).toThrow(expect.objectContaining({ code: 'INVALID_REQUEST', field }))
    expect(parseRegisterConsumer({ topic: 'a', auto_offset_reset: 'none' }).settings.autoOffsetReset).toBe(
      'none',
    )
    expect(() => parseRegisterConsumer({ topic: 'a', auto_offset_reset: 'latest' })).toThrow(
      rejected('INVALID_REQUEST', 'auto_offset_reset'),
    )
    expect(() => parseRegisterConsumer({ topic: 'a', start: 'middle' })).toThrow(
      rejected('INVALID_REQUEST', 'start'),
    )
    expect(() => parseRegisterConsumer({ topic: 'a', ack: 'never' })).toThrow(
      rejected('INVALID_REQUEST', 'ack'),
    )
  })

  test('acknowledge and seek accept a partition and an offset, or a named position', () => {
    const of = { consumer_id: 1, topic_name: 'a' }
    expect(parseAck({ ...of, partition: 'a.2', offset: 7 })).toMatchObject({ partition: 2, offset: 7 })
    expect(() => parseAck({ ...of, partition: 1 })).toThrow(rejected('INVALID_REQUEST', 'offset'))
    expect(() => parseAck({ ...of, offset: 1 })).toThrow(rejected('INVALID_REQUEST', 'partition'))
    expect(parseSeek({ ...of, to: 'latest' })).toMatchObject({
      partition: undefined,
      target: { kind: 'latest' },
    })
    expect(parseSeek({ ...of, partition: 1, offset: 3 })).toMatchObject({
      target: { kind: 'offset', offset: 3 },
    })
    expect(() => parseSeek({ ...of, offset: 3 })).toThrow(rejected('INVALID_REQUEST', 'partition'))
    expect(() => parseSeek({ ...of, partition: 1, offset: 3, to: 'latest' })).toThrow(
      rejected('INVALID_REQUEST', 'to'),
    )
    expect(() => parseSeek(of)).toThrow(rejected('INVALID_REQUEST', 'offset'))
  })
})

describe('administration', () => {
  test('a topic may be spelt in three ways when it is created', () => {
    for (const field of ['topic_name', 'topic', 'name'])
      expect(parseCreateTopic({ [field]: 'a' })).toEqual({
        topic: 'a',
        topicField: field,
        partitions: undefined,
        change: {},
        replicationFactor: undefined,
      })
    expect(
      parseCreateTopic({ name: 'a', retention_ms: 5, retention_bytes: '6', retention_messages: 7 }).change
        .settings,
    ).toEqual({ retentionMs: 5, retentionBytes: 6, retentionMessages: 7 })
    expect(parseCreateTopic({ name: 'a', message_bytes_max: 8 }).change.settings).toEqual({
      messageBytesMax: 8,
    })
    expect(parseAlterTopic({ message_bytes_max: null }).change.settings).toEqual({
      messageBytesMax: null,
    })
    const byKey = (value: unknown) => parseAlterTopic({ retention_by_key: value }).change.settings
    expect([true, 'true', false, null].map(byKey)).toEqual([
      { retentionByKey: true },
      { retentionByKey: true },
      { retentionByKey: null },
      { retentionByKey: null },
    ])
    expect(() => byKey('newest')).toThrow('retention_by_key')
    for (const field of ['retention_ms', 'retention_bytes', 'retention_messages', 'message_bytes_max'])
      expect(() => parseCreateTopic({ name: 'a', [field]: 0 })).toThrow(rejected('INVALID_REQUEST', field))
    expect(() => parseCreateTopic({ name: 'a', partitions: 0 })).toThrow(
      rejected('INVALID_REQUEST', 'partitions'),
    )
    expect(() => parseCreateTopic({ name: 'a', replication_factor: 10 })).toThrow(
      rejected('INVALID_REQUEST', 'replication_factor'),
    )
    expect(parseTopicRequest({ topic: 'a' })).toEqual({ topic: 'a', topicField: 'topic', force: false })
  })

  test('a broker has a port, and a host that may be left out', () => {
    expect(parseAddBroker({ port: 7004 })).toEqual({ host: '127.0.0.1', port: 7004 })
    expect(() => parseAddBroker({})).toThrow(rejected('INVALID_REQUEST', 'port'))
    expect(() => parseAddBroker({ port: 70_000 })).toThrow(rejected('INVALID_REQUEST', 'port'))
    expect(() => parseAddBroker({ port: 1, host: 'a b' })).toThrow(rejected('INVALID_REQUEST', 'host'))
  })
})

describe('failures', () => {
  test('every code has an HTTP status, and no retriable code has 400', () => {
    for (const [code, { retriable }] of Object.entries(ERROR_CODES)) {
      const { status } = PROBLEMS[code as ErrorCode]
      expect(status).toBeGreaterThanOrEqual(400)
      if (retriable) expect(status).not.toBe(400)
    }
  })

  test('are unchanged after passing through another process', () => {
    const error = new BrokerError('NOT_LEADER', 'elsewhere', {
      component: 'broker',
      leaderId: 3,
      outcome: 'unknown',
      field: 'f',
    })
    const again = toBrokerError(JSON.parse(JSON.stringify(errorBody(error, 'write-manager'))))
    expect({ ...errorBody(again, 'client') }).toEqual(errorBody(error, 'client'))
  })

  test('with an unknown code become INTERNAL with an unknown outcome', () => {
    expect(toBrokerError({ code: 'FROM_THE_FUTURE', message: 'x' })).toMatchObject({
      code: 'INTERNAL',
      outcome: 'unknown',
    })
    expect(toBrokerError(null)).toMatchObject({ code: 'INTERNAL', outcome: 'unknown' })
  })

  test('can be formatted as problem details', () => {
    const body = errorBody(new BrokerError('TOPIC_NOT_FOUND', 'no a', { field: 'topic' }), 'write-manager')
    expect(problemDetails(body, '/topics/a')).toMatchObject({
      status: 404,
      code: 'TOPIC_NOT_FOUND',
      detail: 'no a',
      instance: '/topics/a',
      field: 'topic',
    })
  })

  test('keep the rejected ack ids in problem details', () => {
    const error = new BrokerError('LEASE_EXPIRED', 'too late', { ackIds: ['1.17.1.-AaPAYpDMLGSNRpWAAABrA'] })
    expect(problemDetails(errorBody(error, 'read-manager'), '/consumer/ack')).toMatchObject({
      ack_ids: ['1.17.1.-AaPAYpDMLGSNRpWAAABrA'],
    })
  })
})
