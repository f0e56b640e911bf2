import Type from 'typebox'
import { List, Positive, Strict, Text } from '../../definition/response.js'
import { BrokerId } from './broker.js'

/** The kinds of problems, the worst first. */
export const PROBLEM_KINDS = [
  'publishing_rejected',
  'disk_space',
  'link_broken',
  'broker_down',
  'no_leader',
  'storage_damaged',
  'replicas_differ',
  'flush_stalled',
  'database_failing',
  'broker_out_of_sync',
  'certificate_expiry',
  'disk_slow',
  'database_slow',
  'process_stalling',
  'limit_usage',
  'broker_recovering',
  'database_rolled_back',
  'under_replicated',
  'missing_replicas',
  'not_fault_tolerant',
  'broker_in_maintenance',
  'replica_lagging',
  'clock_jump',
  'clock_skew',
  'clock_set_back',
  'schedules_late',
  'schedules_orphaned',
  'schedules_over_rate',
  'dedup_group_missing',
  'kafka_listener_missing',
  'versions_differ',
  'transaction_open',
  'group_failing',
  'group_blocked',
  'group_stalled',
  'handler_hung',
  'replacement_incomplete',
  'group_uncommitted',
  'lag_growing',
  'dead_letters',
  'expired_letters',
  'results_evicted',
  'deletion_held',
  'shrink_blocked',
  'group_inactive',
  'idle_groups',
] as const

const DESCRIPTION = {
  summary: Text('What is wrong. Its wording can change.'),
  detail: Text('The evidence, and what to do. Its wording can change.'),
  broker_id: Type.Optional(BrokerId),
  group: Type.Optional(Text('The consumer group that has the problem.')),
  topic: Type.Optional(Text('The topic that has the problem, or that the group consumes.')),
  failed_in: Type.Optional(
    List(
      Strict({ topic: Text('The topic that the group consumes.'), group: Text("The group's name.") }),
      'For `dead_letters`, the first 10 groups whose failed jobs they are.',
    ),
  ),
}

export const Problem = Strict({
  kind: Type.Enum([...PROBLEM_KINDS], {
    description: 'The rule that found the problem. Later versions may add kinds.',
  }),
  severity: Type.Enum(['error', 'warning'], {
    description:
      'With `error`, a broker has failed, replicas differ, or messages are not being accepted or processed.',
  }),
  ...DESCRIPTION,
  topics: Type.Optional(
    List(Text('A topic name.'), 'The first 100 affected topics, if there can be several.'),
  ),
  topic_count: Type.Optional(
    Positive('Number of affected topics, including those that are not in `topics`.'),
  ),
})

export const ProblemRow = Strict({
  ...Problem.properties,
  count: Type.Optional(Positive('Number of problems that this entry combines. Absent for a single problem.')),
  instances: Type.Optional(List(Strict(DESCRIPTION), 'The first 20 of the combined problems.')),
})
