import { beforeEach, describe, expect, test } from '@jest/globals'
import { DEFAULT_SETTINGS, MetadataState, parseMetadataCommand } from '../src/index.js'

const WANTED = { retentionMs: 9, retentionMessages: null, dedupWindowMs: 9 }
const RETRY = { delayMs: 0, growth: 'fixed', delayMsMax: 1, jitter: false }
const TERMS = { leaseMs: 1000, deliveriesMax: 5, deadLetterTopic: 'mail.dead', retry: RETRY }

let state: MetadataState

function apply(kind: string, fields: object = {}): unknown {
  return state.apply(state.version + 1, parseMetadataCommand({ v: 1, kind, at: 1, ...fields })).result
}

const raise = () => apply('raise-feature-level', { level: 11 })
const create = (settings?: object) => apply('create-topic', { topic: 'mail', partitions: 1, settings })
const queue = (fields: object, member: object = {}) =>
  apply('create-queue', {
    groupName: 'g',
    topics: [{ topic: 'mail', ...member }],
    start: 'earliest',
    ...fields,
  })

function fill(): unknown {
  apply('alter-topic', { topic: 'mail', settings: WANTED, ifMissing: true })
  return state.topic('mail')!.settings
}

beforeEach(() => {
  state = new MetadataState()
  const brokers = [{ id: 1, host: '127.0.0.1', port: 7001, uuid: '' }]
  const settings = { ...DEFAULT_SETTINGS, replicationFactor: 1, featureLevel: 10 }
  apply('bootstrap', { clusterId: 'c', brokers, settings })
  apply('update-broker', { ...brokers[0], features: { min: 1, max: 11 } })
})

test("ifMissing replaces the cluster's defaults, and then changes nothing more", () => {
  raise()
  apply('change-settings', { deadAfterMs: {}, defaultRetention: { retentionMs: 5, retentionMessages: 5 } })
  create()
  expect(fill()).toEqual({ retentionMs: 9, dedupWindowMs: 9 })
  const eventCount = state.auditEvents().length
  apply('alter-topic', { topic: 'mail', settings: { retentionMs: 1, dedupWindowMs: 1 }, ifMissing: true })
  expect(state.topic('mail')!.settings).toEqual({ retentionMs: 9, dedupWindowMs: 9 })
  expect(state.auditEvents()).toHaveLength(eventCount)
})

test.each([{ retentionMs: null }, { retentionBytes: 100 }])(
  'ifMissing adds no limit to a topic with %j',
  (own) => {
    raise()
    create(own)
    expect(fill()).not.toHaveProperty('retentionMs')
  },
)

test('ifMissing adds no period for finished messages beside a retention that was set or removed', () => {
  raise()
  const fillPeriod = (topic: string, settings: object): unknown => {
    apply('create-topic', { topic, partitions: 1, settings })
    apply('alter-topic', { topic, settings: { retentionAckedMs: 9 }, ifMissing: true })
    return state.topic(topic)!.settings
  }
  expect(fillPeriod('removed', { retentionMs: null })).toEqual({})
  expect(fillPeriod('set', { retentionMs: 50 })).toEqual({ retentionMs: 50 })
  expect(fillPeriod('off', { retentionAckedMs: null })).toEqual({})
})

test('a topic of level 10 has no record, so ifMissing leaves it', () => {
  create()
  raise()
  expect(state.settings.featureLevel).toBe(11)
  expect(fill()).toEqual({})
})

test.each([
  { change: {}, periodMs: 50 },
  { change: { retentionAckedMs: 9 }, periodMs: 50 },
  { change: { retentionAckedMs: 90 }, periodMs: 90 },
])(
  'a group that ifMissing creates with $change keeps the period of a deleted one',
  ({ change, periodMs }) => {
    raise()
    queue({ change: { retentionAckedMs: 50 } }, { newTerms: { ...TERMS, retentionAckedMs: 50 } })
    apply('deregister', { actor: 'consumer', id: state.consumerOfGroup('mail', 'g')!.id, topic: 'mail' })
    const leases = { ...TERMS, ...change }
    const prepared = apply('register-consumer', {
      topic: 'mail',
      start: 'earliest',
      ack: 'each',
      leases,
      isEphemeral: true,
    })
    queue({ change, ifMissing: true }, { preparedId: (prepared as { consumerId: number }).consumerId })
    expect(state.consumerOfGroup('mail', 'g')!.leases!.retentionAckedMs).toBe(periodMs)
    expect(state.topic('mail')!.settings).toEqual({ retentionAckedMs: periodMs })
  },
)

describe.each([
  ['create-topic', { topic: 'mail', partitions: 1 }],
  ['register-producer', { topic: 'mail' }],
  ['create-schedule-log', { topic: 'mail', createsTopic: true }],
  [
    'create-queue',
    {
      groupName: 'g',
      topics: [{ topic: 'mail', newTerms: TERMS }],
      start: 'earliest',
      change: { deadLetterRetentionMs: 9 },
    },
  ],
])('%s', (kind, fields) => {
  const purposes = (): unknown =>
    state.topics().flatMap(({ name, purpose }) => (purpose === undefined ? [] : [[name, purpose]]))

  test('records the purpose in the topic that it creates, and in no other', () => {
    raise()
    apply(kind, { ...fields, topicPurpose: 'bullmq' })
    apply('alter-topic', { topic: 'mail', settings: WANTED })
    expect(purposes()).toEqual([['mail', 'bullmq']])
  })

  test('records no purpose in an existing topic', () => {
    raise()
    create()
    apply(kind, { ...fields, topicPurpose: 'bullmq' })
    expect(purposes()).toEqual([])
  })

  test('ignores the purpose at level 10, as version 0.9.0 does', () => {
    apply(kind, { ...fields, topicPurpose: 'bullmq' })
    expect(state.topic('mail')).not.toHaveProperty('purpose')
  })
})
