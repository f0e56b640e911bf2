import { beforeEach, expect, test } from '@jest/globals'
import { DEFAULT_SETTINGS, inheritedLimitsOf, MetadataState, parseMetadataCommand } from '../src/index.js'

const DEFAULTS = { retentionMs: 5000, retentionAckedMs: 1000 }

let state: MetadataState

function apply(kind: string, fields: object = {}): void {
  state.apply(state.version + 1, parseMetadataCommand({ v: 1, kind, at: 1, ...fields }))
}

function create(topic: string, settings?: object): unknown {
  apply('create-topic', { topic, partitions: 1, settings })
  return state.topic(topic)?.settings
}

function bootstrap(featureLevel: number): void {
  state = new MetadataState()
  const brokers = [{ id: 1, host: '127.0.0.1', port: 7001, uuid: '' }]
  const settings = { ...DEFAULT_SETTINGS, replicationFactor: 1, featureLevel }
  apply('bootstrap', { clusterId: 'c', brokers, settings })
  apply('update-broker', { ...brokers[0], features: { min: 1, max: 12 } })
  create('existing')
  apply('change-settings', { deadAfterMs: {}, defaultRetention: DEFAULTS })
}

function sendDeadLettersTo(deadLetterTopic: string): void {
  const retry = { delayMs: 0, growth: 'fixed', delayMsMax: 1, jitter: false }
  const leases = { leaseMs: 1000, deliveriesMax: 1, deadLetterTopic, retry }
  apply('register-consumer', { topic: 'existing', start: 'earliest', ack: 'each', leases })
}

beforeEach(() => bootstrap(DEFAULT_SETTINGS.featureLevel))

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
  sendDeadLettersTo('failed')
  create('failed')
  create('other.dead')
  apply('create-schedule-log', { topic: 'existing', createsTopic: false })
  apply('create-group-log')
  expect(state.toJSON().topics.map(({ settings }) => settings)).toEqual([{}, {}, {}, {}, {}])
})

test('a topic that becomes a dead-letter topic loses the defaults, but keeps its own retention', () => {
  create('inherited')
  create('own')
  apply('alter-topic', { topic: 'own', settings: { retentionMs: 9000 } })
  for (const deadLetterTopic of ['inherited', 'own', 'unused']) sendDeadLettersTo(deadLetterTopic)
  expect(state.topic('inherited')?.settings).toEqual({})
  expect(state.topic('own')?.settings).toEqual({ retentionMs: 9000 })
  apply('pause-consumer', { topic: 'existing', id: 3, isPaused: true })
  apply('deregister', { topic: 'existing', actor: 'consumer', id: 3 })
  expect(create('unused')).toEqual(DEFAULTS)
})

test.each([
  [11, DEFAULTS],
  [12, {}],
])('at level %i, a dead-letter topic that its consumer has left is created with %j', (level, settings) => {
  bootstrap(level)
  sendDeadLettersTo('left')
  apply('alter-consumer', { topic: 'existing', id: 1, change: { deadLetterTopic: 'next' } })
  expect(create('left')).toEqual(settings)
})

test('the raise to level 12 removes the defaults that are left in a dead-letter topic, and no others', () => {
  bootstrap(11)
  const topics = ['failed', 'stream']
  for (const topic of topics) {
    create(topic)
    apply('alter-topic', { topic, settings: { retentionBytes: 9 } })
  }
  sendDeadLettersTo('failed')
  const settings = () => topics.map((topic) => state.topic(topic)!.settings)
  const both = { ...DEFAULTS, retentionBytes: 9 }
  expect([...settings(), inheritedLimitsOf(state, 'stream')]).toEqual([both, both, {}])
  apply('raise-feature-level', { level: 12 })
  expect(settings()).toEqual([{ retentionBytes: 9 }, both])
  expect(inheritedLimitsOf(state, 'stream')).toEqual({ retentionMs: DEFAULTS.retentionMs })
})
