import { PROBLEM_KINDS, type ResponseOf } from '@sluice/contracts'
import { omittedGroups, type Snapshot } from '../snapshot.js'
import { withTopics } from './affected-topics.js'
import { counted, numberText } from './amount-text.js'
import type { Problem } from './problem.js'

export type Health = Pick<
  ResponseOf<'getOverview'>,
  'verdict' | 'problems' | 'problem_count' | 'incomplete' | 'unchecked'
>

export const SEVERITIES = ['error', 'warning'] as const

/** More problems of one kind and severity than this are combined into one row. */
const SEPARATE_MAX = 3
const INSTANCES_MAX = 20

/** The summary of a combined row, after its count. The other kinds occur at most once. */
const PLURALS: Readonly<Partial<Record<Problem['kind'], string>>> = {
  publishing_rejected: 'brokers reject new messages',
  disk_space: 'brokers lack disk space',
  link_broken: 'network links are broken',
  broker_down: 'brokers do not respond',
  broker_out_of_sync: 'brokers are out of sync in most partitions',
  flush_stalled: 'brokers cannot write to their databases',
  database_failing: 'databases are unreachable or unsafe',
  disk_slow: 'brokers have a slow disk',
  database_slow: 'brokers have a slow database',
  process_stalling: 'processes stall repeatedly',
  storage_damaged: 'brokers have found damage in their databases',
  replicas_differ: 'partitions had replicas with different messages',
  certificate_expiry: 'certificates have expired or expire soon',
  limit_usage: 'limits are nearly or fully used',
  broker_recovering: 'brokers are recovering from data loss',
  database_rolled_back: 'databases went back in time',
  broker_in_maintenance: 'brokers are still in maintenance',
  replica_lagging: 'brokers are lagging in replication',
  clock_skew: 'brokers have clock skew',
  schedules_late: 'topics have late scheduled messages',
  schedules_orphaned: 'revoked or expired access keys still have schedules',
  schedules_over_rate: 'access keys have schedules that can exceed their rate limit',
  dedup_group_missing: 'missing groups hold the keys of unique jobs or ticks',
  kafka_listener_missing: 'brokers have no Kafka listener',
  transaction_open: 'open transactions hold up consumers',
  group_failing: 'groups fail all their messages',
  replacement_incomplete: 'groups are paused, and not completely replaced',
  group_blocked: 'groups are blocked by dead letters',
  group_stalled: 'groups have finished no message for a minute',
  group_uncommitted: 'Kafka groups have partitions without a committed offset',
  handler_hung: 'groups have a handler that may be hung',
  lag_growing: 'groups have a growing lag',
  dead_letters: 'topics have new dead letters',
  expired_letters: 'topics keep the dead letters of expired jobs forever',
  results_evicted: 'brokers evict job results early',
  deletion_held: 'topics cannot delete finished messages',
  shrink_blocked: 'topics cannot shrink because of dead consumers',
  group_inactive: 'groups have no live member',
}

/** @param problems those of one kind in order of importance */
export function healthOf(problems: readonly Problem[], unchecked: readonly string[]): Health {
  const rows = SEVERITIES.flatMap((severity) =>
    PROBLEM_KINDS.flatMap((kind) =>
      rowsOf(problems.filter((one) => one.kind === kind && one.severity === severity)),
    ),
  )
  const worst = rows[0]?.severity ?? 'healthy'
  return {
    verdict: worst !== 'error' && unchecked.length > 0 ? 'unknown' : worst,
    problems: rows,
    problem_count: problems.length,
    ...(unchecked.length > 0 && { incomplete: true }),
    unchecked,
  }
}

/** Says what the rules cannot check, because the brokers did not report it. */
export function gapsOf(snapshot: Snapshot): readonly string[] {
  const gaps = [...snapshot.brokers].flatMap(([id, report]) => {
    if (report === 'unreported') return [`Broker ${id} reported no statistics.`]
    if (report === 'down' || (report.disk !== undefined && report.limits !== undefined)) return []
    return [`Broker ${id} did not report its disk space or limits.`]
  })
  if (snapshot.lacksKafkaGroups) gaps.push('A coordinator of Kafka groups reported no statistics.')
  const liveCount = omittedGroups(snapshot, 'live')
  if (liveCount > 0)
    gaps.push(`The statistics have no room for ${counted(liveCount, 'active group', 'active groups')}.`)
  return gaps
}

function rowsOf(alike: readonly Problem[]): Health['problems'] {
  if (alike.length <= SEPARATE_MAX) return alike.map((problem) => withTopics(problem))
  const { kind, severity, summary, detail } = alike[0]!
  const row = {
    kind,
    severity,
    summary: `${numberText(alike.length)} ${PLURALS[kind]!}`,
    detail: `${summary}. ${detail}`,
    count: alike.length,
    instances: alike
      .slice(0, INSTANCES_MAX)
      .map(({ summary, detail, broker_id, group, topic, failed_in }) => ({
        summary,
        detail,
        ...(broker_id !== undefined && { broker_id }),
        ...(group !== undefined && { group }),
        ...(topic !== undefined && { topic }),
        ...(failed_in && { failed_in }),
      })),
  }
  return [withTopics(row, alike)]
}
