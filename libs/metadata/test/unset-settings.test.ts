import { beforeEach, expect, test } from '@jest/globals'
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

test('a topic and a group of level 10 have no record, so ifMissing leaves them', () => {
  queue({ change: {} }, { newTerms: TERMS })
  raise()
  expect(state.settings.featureLevel).toBe(11)
  expect(fill()).toEqual({})
  queue({ change: { deliveriesMax: 1, retentionAckedMs: 9 }, ifMissing: true })
  expect(state.consumerOfGroup('mail', 'g')!.leases).toEqual(TERMS)
})

test('ifMissing changes no other group than the one for which the request was authorised', () => {
  raise()
  queue({ change: {}, ifMissing: true }, { newTerms: TERMS })
  const { id } = state.consumerOfGroup('mail', 'g')!
  const request = { change: { retentionAckedMs: 9 }, ifMissing: true }
  expect(queue(request, { knownId: id + 1 })).toEqual({ isStale: true })
  queue(request, { knownId: id })
  expect(state.topic('mail')!.settings).toEqual({ retentionAckedMs: 9 })
})
