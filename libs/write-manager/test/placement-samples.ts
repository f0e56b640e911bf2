import type { MetadataCommand } from '@sluice/metadata'
import { HOUR_AGO, NOW, recordPublish, type Sample } from './recorded-publish.js'

const LEVELS = [11, 12]

const singles = (count: number, fields: (i: number) => object = () => ({})): object[] =>
  Array.from({ length: count }, (_, i) => ({ message: `m${i}`, ...fields(i) }))
const batch = (...messages: readonly object[]): object => ({
  messages: messages.map((fields, i) => ({ message: `m${i}`, ...fields })),
})
const grown = (...agesMs: readonly number[]): MetadataCommand[] =>
  agesMs.map((ageMs) => ({ kind: 'add-partition', at: NOW - ageMs, topic: 'A' }))

const MIXED = batch({}, { key: 'a' }, { partition: 3 }, {}, { key: 'k0', headers: { h: 'v' } }, { key: 'a' })
const WITH_IDS = batch(
  {},
  { message_id: 'x' },
  {},
  { key: 'a' },
  { key: 'k0' },
  { key: 'a', message_id: 'y' },
  { key: 'a' },
  { key: 'k0' },
  { message_id: 'x' },
)
const DELAYED = batch({}, { delay_ms: 50 }, { key: 'a', deliver_at: NOW + 70, schedule_id: 's' }, {})
const LARGE = { message: 'x'.repeat(100_000) }
const TOO_LARGE = { message: 'x'.repeat(300_000) }
const TOO_LATE = { deliver_at: NOW + 400 * 86_400_000 }
const TOMBSTONE = { message: '', tombstone: true }
const SOURCE = { source: { id: 'outbox', position: 6 } }
const TICKET = '01234567-89ab-cdef-0123-456789abcdef'
const CLOSING: MetadataCommand = { kind: 'close-partition', at: NOW, topic: 'A', expectedCount: 6 }
const BOUNDED: MetadataCommand = {
  kind: 'alter-topic',
  at: HOUR_AGO,
  topic: 'A',
  kafkaSettings: { 'message.timestamp.before.max.ms': '1000' },
}

export const SAMPLES: Readonly<Record<string, Sample>> = {
  'unkeyed messages with a request id': { bodies: singles(6) },
  'unkeyed messages without a request id': { bodies: singles(3), sender: 'load balancer' },
  'unkeyed messages that the load balancer retries': {
    bodies: [{ message: 'm' }, batch({}, { key: 'a' })],
    sender: 'retrying load balancer',
  },
  'keyed messages': { bodies: singles(6, (i) => ({ key: `k${i}` })) },
  'explicit partitions': { bodies: singles(3, (i) => ({ key: 'a', partition: 3 + i })) },
  'message ids': { bodies: singles(4, (i) => ({ message_id: `id${i}` })), sender: 'load balancer' },
  'message ids of a producer that replaces an expired one': {
    bodies: [{ producer_id: 2, message: 'm', message_id: 'id0' }],
    commands: [{ kind: 'register-producer', at: HOUR_AGO, topic: 'A', originalId: 1 }],
  },
  'binary values and headers': {
    bodies: [{ message_base64: 'AP8=', key_base64: '/w==', headers: { é: 'ü' }, timestamp: NOW - 5 }],
  },
  tombstones: { bodies: [{ ...TOMBSTONE, key: 'a' }, batch({ ...TOMBSTONE, key: 'k0' }, { message: '' })] },
  'leader acks': { bodies: [{ message: 'm', acks: 'leader' }] },
  'an unkeyed batch': { bodies: [batch({}, {}, {})] },
  'a batch of one message': { bodies: [batch({})] },
  'a mixed batch': { bodies: [MIXED] },
  'a mixed batch without a request id': { bodies: [MIXED], sender: 'load balancer' },
  'a batch with message ids': { bodies: [WITH_IDS] },
  'a batch of large messages': { bodies: [batch(LARGE, LARGE, LARGE, {})] },
  'a batch above the record limit': { bodies: [{ messages: singles(8) }], sender: 'load balancer' },
  'requests for one partition that arrive together': {
    bodies: [{ message: 'm', key: 'a' }, batch({ key: 'a' }, { key: 'a' }), { message: 'n', key: 'a' }],
  },
  'dedup keys': {
    bodies: [batch({ dedup_key: 'd' }, {}, { dedup_key: 'e', key: 'a' }, { dedup_key: 'd', key: 'k0' })],
  },
  'a dedup key that is held': { bodies: [{ message: 'm', dedup_key: 'd', dedup_until: 'finished' }] },
  'a dedup key with a delay': { bodies: [{ message: 'm', dedup_key: 'd', delay_ms: 50 }] },
  'a dedup key in a grown topic': {
    bodies: [batch({ dedup_key: 'd' }), batch({ dedup_key: 'e', partition: 5 })],
    commands: grown(1_000_000),
  },
  'a delayed message': { bodies: [{ message: 'm', delay_ms: 50 }] },
  'a batch with delays': { bodies: [DELAYED] },
  'a batch with delays that the load balancer retries': {
    bodies: [DELAYED],
    sender: 'retrying load balancer',
  },
  'a source': { bodies: [{ ...MIXED, ...SOURCE }], commands: grown(1_000_000) },
  'a source with a token and delays': { bodies: [{ ...DELAYED, source: { ...SOURCE.source, token: 't' } }] },
  'a source with dedup keys': {
    bodies: [{ ...batch({ dedup_key: 'd' }, {}, { dedup_key: 'd', ticket: TICKET }), ...SOURCE }],
  },
  'a source with a cancellation': { bodies: [{ messages: [{ cancel_schedule_id: 's' }], ...SOURCE }] },
  'a topic that has just grown': { bodies: singles(8), commands: grown(1000, 1000) },
  'a topic that grew within the deduplication window': {
    bodies: singles(8),
    commands: grown(90_000, 60_000),
  },
  'a topic that grew long ago': { bodies: singles(8), commands: grown(1_000_000, 1_000_000) },
  'batches in a grown topic': {
    bodies: [MIXED, MIXED, ...Array.from({ length: 4 }, () => batch({}, {}))],
    commands: grown(60_000, 60_000, 60_000, 60_000),
  },
  'a topic that is shrinking': {
    bodies: [...singles(8), { message: 'm', partition: 6 }],
    commands: [...grown(1_000_000, 1_000_000), CLOSING],
  },
  'a batch that the load balancer retries while the topic grows': {
    bodies: [MIXED],
    sender: 'retrying load balancer',
    commands: grown(1000),
  },
  'a batch just after the feature level was raised to 12': {
    bodies: [batch({}, { key: 'a' }, { message_id: 'x' })],
    commands: [{ kind: 'raise-feature-level', at: NOW - 1000, level: 12 }],
  },
  'timestamps that are too old': { bodies: [batch({ timestamp: HOUR_AGO }, {})], commands: [BOUNDED] },
  'requests with several faults': {
    bodies: [
      { ...TOO_LARGE, producer_id: 9, clock_offset_ms: 1 },
      { ...TOMBSTONE, ...SOURCE, dedup_key: 'd', clock_offset_ms: 1, partition: 9 },
      { ...batch(TOMBSTONE, TOO_LARGE), ...SOURCE },
      batch({ ...TOMBSTONE, delay_ms: 1 }, TOO_LARGE),
      { ...TOO_LARGE, ...TOO_LATE },
      { message: 'm', ...TOO_LATE, timestamp: HOUR_AGO },
      { message: 'm', delay_ms: 1, timestamp: HOUR_AGO },
      { message: 'm', partition: 9, after: '0'.repeat(32) },
    ],
    commands: [BOUNDED],
  },
  'unique keys': {
    bodies: [{ message: 'm' }, MIXED, WITH_IDS, batch(LARGE, LARGE, LARGE)].map((body) => ({
      ...body,
      unique_key: true,
    })),
  },
  'a unique key just after the feature level was raised to 12': {
    bodies: [{ ...batch({}, { key: 'a' }), unique_key: true }],
    commands: [{ kind: 'raise-feature-level', at: NOW - 1000, level: 12 }],
  },
}

/** Describes what the write manager does with a sample at each feature level. Equal levels are listed together. */
export async function describeSample(name: string): Promise<string> {
  const levelsOf = new Map<string, number[]>()
  for (const level of LEVELS) {
    const text = (await recordPublish(SAMPLES[name]!, level)).map((line) => `  ${line}`).join('\n')
    levelsOf.set(text, [...(levelsOf.get(text) ?? []), level])
  }
  return [name, ...Array.from(levelsOf, ([text, levels]) => `level ${levels.join(', ')}\n${text}`)].join('\n')
}
