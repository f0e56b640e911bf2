import { RECORDS_BYTES_MAX, TOPIC_SETTINGS, topicSettings } from '@sluice/domain'
import { tombstoneRetentionMsOf } from '@sluice/metadata'
import {
  BOOLEAN,
  type ConfigType,
  int,
  listOf,
  long,
  LONG_MAX,
  oneOf,
  RATIO,
  text,
  TypeCode,
} from './config-types.js'

/**
 * - `enforced`: `changeOf` maps the entry to a topic setting, or `topicRulesOf` reads it.
 * - `fixed`: the default always applies and is reported, because it is the safest value.
 * - `stored`: the entry is only reported, because Sluice meets every value or lacks the mechanism that it tunes.
 *   Its value may be outside Kafka's range.
 */
type Treatment = 'enforced' | 'fixed' | 'stored'

/** Without a default, the value depends on the cluster, or the entry is reported only if it is set. */
type Row = readonly [type: ConfigType, fallback: string | undefined, treatment: Treatment]

export const ACKED_RETENTION = TOPIC_SETTINGS.retentionAckedMs.kafka

const FOREVER = String(LONG_MAX)
const POLICIES = listOf(/^(compact|delete)$/, 'compact, delete, both or neither')
const NAME = text(/^[\w.-]{1,100}$/, 'a name of at most 100 letters, digits, dots and dashes')
const REPLICAS = listOf(/^[\w:* ]+$/, '* or a list of partition:broker pairs')
const ANY_INT: ConfigType = { ...long(), code: TypeCode.INT }
const NO_TIERS: ConfigType = {
  ...BOOLEAN,
  expected: 'false, because Sluice has no tiered storage',
  parse: (value) => (BOOLEAN.parse(value) === 'false' ? 'false' : undefined),
}

/** Every topic setting of Kafka 3.9 and 4.x. */
const KAFKA_CONFIGS = new Map<string, Row>([
  ['cleanup.policy', [POLICIES, 'delete', 'enforced']],
  ['compression.gzip.level', [int(-1, 9), '-1', 'stored']],
  ['compression.lz4.level', [int(1, 17), '9', 'stored']],
  ['compression.type', [NAME, 'uncompressed', 'stored']],
  ['compression.zstd.level', [int(-131_072, 22), '3', 'stored']],
  ['delete.retention.ms', [long(0n), String(tombstoneRetentionMsOf({})), 'enforced']],
  ['errors.deadletterqueue.group.enable', [BOOLEAN, undefined, 'stored']],
  ['file.delete.delay.ms', [long(), '60000', 'stored']],
  ['flush.messages', [long(), '1', 'stored']],
  ['flush.ms', [long(), '0', 'stored']],
  ['follower.replication.throttled.replicas', [REPLICAS, '', 'stored']],
  ['index.interval.bytes', [ANY_INT, '4096', 'stored']],
  ['internal.segment.bytes', [int(0), undefined, 'stored']],
  ['leader.replication.throttled.replicas', [REPLICAS, '', 'stored']],
  ['local.retention.bytes', [long(-2n), '-2', 'stored']],
  ['local.retention.ms', [long(-2n), '-2', 'stored']],
  ['max.compaction.lag.ms', [long(1n), FOREVER, 'enforced']],
  ['max.decompressed.message.bytes', [int(RECORDS_BYTES_MAX), undefined, 'stored']],
  ['max.message.bytes', [int(1), undefined, 'enforced']],
  ['message.downconversion.enable', [BOOLEAN, 'false', 'stored']],
  ['message.format.version', [NAME, '3.0-IV1', 'stored']],
  ['message.timestamp.after.max.ms', [long(0n), FOREVER, 'enforced']],
  ['message.timestamp.before.max.ms', [long(0n), FOREVER, 'enforced']],
  ['message.timestamp.difference.max.ms', [long(0n), FOREVER, 'enforced']],
  ['message.timestamp.type', [oneOf('CreateTime', 'LogAppendTime'), 'CreateTime', 'enforced']],
  ['min.cleanable.dirty.ratio', [RATIO, '0.5', 'stored']],
  ['min.compaction.lag.ms', [long(0n), '0', 'enforced']],
  ['min.insync.replicas', [int(1), undefined, 'enforced']],
  ['preallocate', [BOOLEAN, 'false', 'stored']],
  ['remote.copy.lag.bytes', [long(-1n), undefined, 'stored']],
  ['remote.copy.lag.ms', [long(-1n), undefined, 'stored']],
  ['remote.log.copy.disable', [BOOLEAN, 'false', 'stored']],
  ['remote.log.delete.on.disable', [BOOLEAN, 'false', 'stored']],
  ['remote.storage.enable', [NO_TIERS, 'false', 'stored']],
  ['retention.bytes', [long(), '-1', 'enforced']],
  ['retention.ms', [long(), '-1', 'enforced']],
  ['segment.bytes', [ANY_INT, '1073741824', 'stored']],
  ['segment.index.bytes', [ANY_INT, '10485760', 'stored']],
  ['segment.jitter.ms', [long(), '0', 'stored']],
  ['segment.ms', [long(), '604800000', 'stored']],
  ['unclean.leader.election.enable', [BOOLEAN, 'false', 'fixed']],
])

const OWN_CONFIG: Row = [long(1n, BigInt(Number.MAX_SAFE_INTEGER)), undefined, 'enforced']

/** Kafka's settings, and those that only Sluice has. */
export const TOPIC_CONFIGS: ReadonlyMap<string, Row> = new Map([
  ...KAFKA_CONFIGS,
  ...topicSettings().flatMap(({ kafka }) =>
    kafka === undefined || KAFKA_CONFIGS.has(kafka) ? [] : [[kafka, OWN_CONFIG] as const],
  ),
])
