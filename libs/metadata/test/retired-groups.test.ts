import { beforeEach, expect, test } from '@jest/globals'
import {
  DEFAULT_SETTINGS,
  isRetiredName,
  MetadataState,
  parseMetadataCommand,
  RETIRED_GROUPS_MAX,
} from '../src/index.js'

const RETRY = { delayMs: 0, growth: 'fixed', delayMsMax: 1, jitter: false }
const leases = { leaseMs: 1000, deliveriesMax: 5, deadLetterTopic: 'mail.dead', retry: RETRY }
const topic = 'mail'

let state: MetadataState

function apply(kind: string, fields: object = {}): Readonly<Record<string, unknown>> {
  return state.apply(state.version + 1, parseMetadataCommand({ v: 1, kind, at: 5, topic, ...fields })).result
}

function create(groupName: string, predecessorId?: unknown): unknown {
  const start = predecessorId === undefined ? 'earliest' : 'group'
  const id = apply('register-consumer', { start, ack: 'each', leases, predecessorId })['consumerId']
  apply('name-consumer', { id, groupName })
  return id
}

const remove = (id: unknown, fields: object = {}) => apply('deregister', { actor: 'consumer', id, ...fields })
const raise = () => apply('raise-feature-level', { level: 12 })

beforeEach(() => {
  state = new MetadataState()
  const brokers = [{ id: 1, host: '127.0.0.1', port: 7001, uuid: '' }]
  const settings = { ...DEFAULT_SETTINGS, replicationFactor: 1, featureLevel: 11 }
  apply('bootstrap', { clusterId: 'c', brokers, settings })
  apply('update-broker', { ...brokers[0], features: { min: 11, max: 12 } })
  apply('create-topic', { partitions: 1 })
})

test('level 11 records no name, but the raise protects one that a successor knows', () => {
  const old = create('old')
  const next = create('new', old)
  remove(old)
  expect(state.topic(topic)).not.toHaveProperty('retiredGroups')
  expect(isRetiredName(state, topic, 'old')).toBe(false)
  raise()
  expect(isRetiredName(state, topic, 'old')).toBe(true)
  remove(next)
  state = MetadataState.fromJSON(JSON.parse(JSON.stringify(state)))
  expect(['old', 'new'].map((name) => isRetiredName(state, topic, name))).toEqual([true, false])
})

test('a topic keeps only the newest names, and forgets one that is used again', () => {
  raise()
  for (let n = 0; n <= RETIRED_GROUPS_MAX; n++) remove(create(`g${n}`), { isForced: true })
  expect(state.topic(topic)!.retiredGroups).toHaveLength(RETIRED_GROUPS_MAX)
  create('g1')
  expect(['g0', 'g1', 'g2'].map((name) => isRetiredName(state, topic, name))).toEqual([false, false, true])
})

test('a group that was active after the limit of its deletion stays', () => {
  raise()
  const id = create('g')
  expect([4, 5].map((lastSeenAtMax) => remove(id, { lastSeenAtMax }))).toEqual([
    { isActive: true },
    { removed: true },
  ])
})
