import { expect, test } from '@jest/globals'
import type { TopicSettings } from '@sluice/domain'
import { type TopicInfo, topicRulesOf } from '@sluice/metadata'
import { alterationOf, changeOf, configsOf } from '../../src/kafka/apis/topic-configs.js'

const NAME = 'delete.retention.ms'
const MESSAGE_BYTES_MAX = 1000
const change = (value: string | null) => changeOf(new Map([[NAME, value]]))

type Values = Record<string, string>

function topicWith(settings: TopicSettings, kafkaSettings: Values = {}, replicas = [1, 2, 3]): TopicInfo {
  return { replicationFactor: 3, partitions: [{ replicas }], settings, kafkaSettings } as unknown as TopicInfo
}

const described = (topic: TopicInfo) =>
  Object.fromEntries(configsOf(topic, MESSAGE_BYTES_MAX).map(({ name, value }) => [name, value]))
const reported = (settings: TopicSettings, given: string) =>
  described(topicWith(settings, { [NAME]: given }))[NAME]
const changeTo = (values: Values) => changeOf(new Map(Object.entries(values)))

test.each([
  ['5000', 5000],
  ['0', 1],
  ['9223372036854775807', Number.MAX_SAFE_INTEGER],
])('delete.retention.ms=%s sets the tombstone retention time, and is reported as given', (value, ms) => {
  expect(change(value).settings).toEqual({ tombstoneRetentionMs: ms })
  expect(reported({ tombstoneRetentionMs: ms }, value)).toBe(value)
})

test('delete.retention.ms follows a change over HTTP, can be reset, and cannot be negative', () => {
  expect(reported({ tombstoneRetentionMs: 7 }, '5000')).toBe('7')
  expect(reported({}, '5000')).toBe('86400000')
  expect(change(null).settings).toEqual({ tombstoneRetentionMs: null })
  expect(() => change('-1')).toThrow('must be a whole number from 0')
})

test('cleanup.policy changes only the retention limits that a topic has, so a new topic still gets the defaults', () => {
  expect(changeOf(new Map([['cleanup.policy', 'delete']])).settings).toEqual({ retentionByKey: null })
  const compacted = changeOf(new Map([['cleanup.policy', 'compact']]), new Map([['retention.ms', '5']]))
  expect(compacted.settings).toEqual({ retentionByKey: true, retentionMs: null })
})

test.each([
  ['retention.ms', '-1', null],
  ['cleanup.policy', 'compact', null],
  ['retention.ms', '5', undefined],
  ['retention.ms', null, undefined],
  ['cleanup.policy', 'compact,delete', undefined],
])('retention_acked_ms is reported, and the change for %s=%s has it as %s', (name, value, expected) => {
  const queue = topicWith({ retentionAckedMs: 9 })
  const entries = new Map([[name, value]])
  expect(configsOf(queue, MESSAGE_BYTES_MAX).at(-1)).toMatchObject({
    name: 'sluice.retention.acked.ms',
    value: '9',
  })
  expect(alterationOf(queue, entries).settings?.retentionAckedMs).toBe(expected)
  expect(alterationOf({ ...queue, settings: {} }, entries).settings).not.toHaveProperty('retentionAckedMs')
})

test.each([
  ['min.cleanable.dirty.ratio', '1.0E-4', '1.0E-4'],
  ['min.cleanable.dirty.ratio', '.5d', '0.5'],
  ['min.cleanable.dirty.ratio', '0x1.8p-1', '0.75'],
  ['segment.ms', ' +007 ', '7'],
  ['segment.ms', '8.64E7', '86400000'],
  ['flush.ms', '9223372036854775807', '9223372036854775807'],
  ['flush.ms', '9.223372036854776E18', '9223372036854775807'],
  ['compression.type', 'none', 'none'],
  ['segment.bytes', '4294967296', '4294967296'],
  ['segment.ms', '-1', '-1'],
  ['flush.messages', '0', '0'],
  ['min.cleanable.dirty.ratio', '50', '50'],
  ['retention.ms', '-1000', '-1000'],
  ['preallocate', 'TRUE', 'true'],
  ['remote.storage.enable', 'False', 'false'],
  ['leader.replication.throttled.replicas', '', ''],
  ['cleanup.policy', '[compact, delete]', 'compact,delete'],
  ['cleanup.policy', '', ''],
])('%s=%j is stored as %j', (name, value, stored) => {
  expect(changeTo({ [name]: value }).kafkaSettings).toEqual({ [name]: stored })
})

test.each<Values>([
  { 'remote.storage.enable': 'true' },
  { 'retention.ms': '7d' },
  { 'retention.ms': '' },
  { 'segment.ms': '1.5' },
  { 'flush.ms': '9223372036854775808' },
  { 'min.cleanable.dirty.ratio': 'NaN' },
  { 'min.insync.replicas': '0' },
  { 'max.message.bytes': '99999999' },
  { 'min.compaction.lag.ms': '2', 'max.compaction.lag.ms': '1' },
])('%j is rejected', (values) => {
  expect(() => changeTo(values)).toThrow(`${Object.keys(values)[0]!} `)
})

test.each<[TopicSettings, Values]>([
  [{ retentionByKey: true, retentionMs: 5 }, {}],
  [{ retentionByKey: true, retentionMessages: 5 }, { 'cleanup.policy': 'compact' }],
  [{}, { 'cleanup.policy': 'compact', 'retention.ms': '5' }],
  [{ retentionAckedMs: 9 }, {}],
  [{}, { 'segment.ms': '0', 'max.compaction.lag.ms': '-1', 'compression.type': 'rar' }],
  [{}, { 'min.compaction.lag.ms': '9', 'max.compaction.lag.ms': '5' }],
])('writing back the description of %j with %j keeps its retention', (settings, stored) => {
  const topic = topicWith(settings, stored)
  const altered = alterationOf(topic, new Map(Object.entries(described(topic)))).settings
  const after = Object.entries({ ...settings, ...altered }).filter(
    ([name, value]) => name.startsWith('retention') && value !== null,
  )
  expect(Object.fromEntries(after)).toEqual(settings)
})

test('a description claims no more replicas than there are, and no unclean elections', () => {
  expect(described(topicWith({}))['min.insync.replicas']).toBe('2')
  expect(described(topicWith({}, {}, [1]))['min.insync.replicas']).toBe('1')
  const stored = { 'min.insync.replicas': '2', 'unclean.leader.election.enable': 'true' }
  expect(described(topicWith({}, stored, [1]))).toMatchObject({
    'min.insync.replicas': '1',
    'unclean.leader.election.enable': 'false',
  })
})

test('the difference bounds timestamps on each side without a limit, and stored values out of range have no effect', () => {
  const kafkaSettings = {
    'message.timestamp.difference.max.ms': '5',
    'message.timestamp.before.max.ms': '9223372036854775807',
    'message.timestamp.after.max.ms': '7',
    'max.compaction.lag.ms': '0',
    'min.insync.replicas': '-3',
  }
  expect(topicRulesOf({ kafkaSettings })).toEqual({
    ...topicRulesOf(undefined),
    timestampBeforeMsMax: 5,
    timestampAfterMsMax: 7,
  })
})
