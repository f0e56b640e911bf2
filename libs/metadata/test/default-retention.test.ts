import { beforeEach, expect, test } from '@jest/globals'
import { DEFAULT_SETTINGS, MetadataState, parseMetadataCommand } from '../src/index.js'

const DEFAULTS = { retentionMs: 5000, retentionAckedMs: 1000 }

let state: MetadataState

function apply(kind: string, fields: object = {}): void {
  state.apply(state.version + 1, parseMetadataCommand({ v: 1, kind, at: 1, ...fields }))
}

function create(topic: string, settings?: object): unknown {
  apply('create-topic', { topic, partitions: 1, settings })
  return state.topic(topic)?.settings
}

beforeEach(() => {
  state = new MetadataState()
  const brokers = [{ id: 1, host: '127.0.0.1', port: 7001, uuid: '' }]
  apply('bootstrap', { clusterId: 'c', brokers, settings: { ...DEFAULT_SETTINGS, replicationFactor: 1 } })
  create('existing')
  apply('change-settings', { deadAfterMs: {}, defaultRetention: DEFAULTS })
})

test('a new topic gets the defaults however it is created, and keeps them when they change', () => {
  create('created')
  apply('register-producer', { topic: 'published' })
  apply('create-schedule-log', { topic: 'scheduled', createsTopic: true })
  apply('change-settings', { deadAfterMs: {}, defaultRetention: { retentionMs: null } })
  for (const name of ['created', 'published', 'scheduled'])
    expect(state.topic(name)).toMatchObject({ settings: DEFAULTS, trimmed: true })
  expect(create('later', { acks: 'leader' })).toEqual({ retentionAckedMs: 1000, acks: 'leader' })
  expect(state.topic('later')?.trimmed).toBe(true)
})

test('compaction or any retention setting replaces all defaults', () => {
  expect(create('forever', { retentionMs: null })).toEqual({})
  expect(create('queue', { retentionAckedMs: 7 })).toEqual({ retentionAckedMs: 7 })
  expect(create('table', { retentionByKey: true })).toEqual({ retentionByKey: true })
})

test('existing, dead-letter and internal topics keep everything', () => {
  const retry = { delayMs: 0, growth: 'fixed', delayMsMax: 1, jitter: false }
  const leases = { leaseMs: 1000, deliveriesMax: 1, deadLetterTopic: 'failed', retry }
  apply('register-consumer', { topic: 'existing', start: 'earliest', ack: 'each', leases })
  create('failed')
  create('other.dead')
  apply('create-schedule-log', { topic: 'existing', createsTopic: false })
  apply('create-group-log')
  expect(state.toJSON().topics.map(({ settings }) => settings)).toEqual([{}, {}, {}, {}, {}])
})

test('a topic that becomes a dead-letter topic loses the defaults, but keeps its own retention', () => {
  const retry = { delayMs: 0, growth: 'fixed', delayMsMax: 1, jitter: false }
  create('inherited')
  create('own')
  apply('alter-topic', { topic: 'own', settings: { retentionMs: 9000 } })
  for (const deadLetterTopic of ['inherited', 'own', 'unused']) {
    const leases = { leaseMs: 1000, deliveriesMax: 1, deadLetterTopic, retry }
    apply('register-consumer', { topic: 'existing', start: 'earliest', ack: 'each', leases })
  }
  expect(state.topic('inherited')?.settings).toEqual({})
  expect(state.topic('own')?.settings).toEqual({ ...DEFAULTS, retentionMs: 9000 })
  apply('pause-consumer', { topic: 'existing', id: 3, isPaused: true })
  apply('deregister', { topic: 'existing', actor: 'consumer', id: 3 })
  expect(create('unused')).toEqual(DEFAULTS)
})
