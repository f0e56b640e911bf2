import { expect, test } from '@jest/globals'
import type { TopicInfo, TopicSettings } from '@sluice/metadata'
import { alterationOf, changeOf, configsOf } from '../src/kafka/apis/topic-configs.js'

const NAME = 'delete.retention.ms'
const limits = { messageBytesMax: 1000 }
const change = (value: string | null) => changeOf(new Map([[NAME, value]]), limits)

function reported(settings: TopicSettings, given: string): string | undefined {
  const topic: Partial<TopicInfo> = { replicationFactor: 3, settings, kafkaSettings: { [NAME]: given } }
  return configsOf(topic as TopicInfo, limits).find(({ name }) => name === NAME)?.value
}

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
  expect(() => change('-1')).toThrow('must be at least 0')
})

test('cleanup.policy changes only the retention limits that a topic has, so a new topic still gets the defaults', () => {
  expect(changeOf(new Map([['cleanup.policy', 'delete']]), limits).settings).toEqual({ retentionByKey: null })
  const compacted = changeOf(
    new Map([['cleanup.policy', 'compact']]),
    limits,
    new Map([['retention.ms', '5']]),
  )
  expect(compacted.settings).toEqual({ retentionByKey: true, retentionMs: null })
})

test.each([
  ['retention.ms', '-1', null],
  ['cleanup.policy', 'compact', null],
  ['retention.ms', '5', undefined],
  ['retention.ms', null, undefined],
  ['cleanup.policy', 'compact,delete', undefined],
])('retention_acked_ms is reported, and the change for %s=%s has it as %s', (name, value, expected) => {
  const queue = { settings: { retentionAckedMs: 9 } } as TopicInfo
  const entries = new Map([[name, value]])
  expect(configsOf(queue, limits).at(-1)).toMatchObject({ name: 'sluice.retention.acked.ms', value: '9' })
  expect(alterationOf(queue, entries, limits).settings?.retentionAckedMs).toBe(expected)
  expect(alterationOf({ ...queue, settings: {} }, entries, limits).settings).not.toHaveProperty(
    'retentionAckedMs',
  )
})
