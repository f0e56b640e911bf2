import { ERASED_RUNS_MAX, erasedOf, RETIRED_GROUPS_MAX } from '@sluice/metadata'
import {
  CONSUMER_LEASE_BYTES_MAX,
  GROUP_MEMBERS_MAX,
  INDEXED_PARTS_MAX,
  LEASED_MESSAGES_MAX,
  PARTITION_LEASE_BYTES_MAX,
  PRIORITY_SPANS_MAX,
  PENDING_DELIVERIES_MAX,
  REMEMBERED_DELIVERIES_MAX,
  ROTATING_KEYS_MAX,
  REVOKED_LEASES_MAX,
  DISCARD_CALLS_MAX,
  DISCARDED_RESULT_MS,
} from '@sluice/partition'
import {
  countPrioritised,
  PRIORITISED_JOBS_MAX,
  PRIORITISED_JOBS_MIN,
} from '../../delivery/filing/priority-filing.js'
import { PRIORITY_READ_AHEAD_BYTES_MAX } from '../../delivery/choosing/job-window.js'
import { OUTLINE_BYTES_MAX } from '../../replica/batch-outlines.js'
import { REPLAY_GAPS_MAX, REPLAY_SEARCH_BYTES_MAX } from '../../delivery/reading/replay-gaps.js'
import { MARK_KEPT_MS, MARKED_PAGES_MAX } from '../../jobs/mark-retention.js'
import { CANCELLED_PAGES_MAX, DISCARDED_RESULTS_BYTES_MAX } from '../../jobs/outcome-retention.js'
import { CANCELLABLE_SPAN, CANCELLED_AHEAD_MAX } from '../../jobs/job-cancellation.js'
import { ACK_SPANS_MAX } from '../../replica/ack-times.js'
import { COUNT_INDEX_IDLE_MS } from '../../replica/count-index.js'
import { WATCHED_JOBS_MAX } from '../../replica/job-watchers.js'
import type { PartitionReplica } from '../../replica/partition-replica.js'
import { INDEXED_LETTERS_MAX } from '../../dead-letters/dead-letter-index.js'
import type { Limit } from '../limit.js'
import { sum } from './sum.js'

export const CONSUMING: readonly Limit[] = [
  {
    what: 'Cursors per partition',
    max: 'One per registered consumer',
    removedBy: 'Removing the consumer',
    atLimit: 'The limit on registrations applies.',
  },
  {
    what: 'Deliveries that a cursor remembers for retried requests',
    max: REMEMBERED_DELIVERIES_MAX,
    removedBy: 'Newer deliveries',
    atLimit: 'The oldest delivery is evicted, unless it is pending.',
  },
  {
    what: 'Pending deliveries per consumer and partition, with `ack: auto`',
    max: PENDING_DELIVERIES_MAX,
    removedBy: 'The confirmation that the response was sent, or a requeue',
    atLimit: 'The consumer receives no new messages from the partition.',
  },
  {
    what: 'Leased messages per group and partition',
    max: LEASED_MESSAGES_MAX,
    removedBy: 'An ack, a nack or a release',
    atLimit: 'The group receives no new messages from the partition.',
    metric: 'sluice_consumer_leased_messages',
  },
  {
    what: 'State of unfinished messages per group and partition, including their error texts',
    max: CONSUMER_LEASE_BYTES_MAX,
    unit: 'bytes',
    removedBy: 'An ack, dead-lettering, a seek or retention',
    atLimit: 'All unfinished messages of the group count towards its limit of leased messages.',
    meter: {
      name: 'lease_bytes_per_group',
      kind: 'partition',
      read: (replica) => leaseBytes(replica).reduce((most, bytes) => Math.max(most, bytes), 0),
    },
  },
  {
    what: 'Jobs that wait by priority per partition, in all groups together',
    max: PRIORITISED_JOBS_MAX,
    removedBy: 'A delivery, a cancellation, a seek or retention',
    atLimit: `Delivery continues, but newer jobs cannot overtake until older ones have made room. Each group still chooses among at least ${PRIORITISED_JOBS_MIN.toLocaleString('en')} jobs.`,
    meter: { name: 'prioritised_jobs_per_partition', kind: 'partition', read: countPrioritised },
  },
  {
    what: 'Offset ranges with prioritised jobs per partition',
    max: PRIORITY_SPANS_MAX,
    removedBy: 'Retention',
    atLimit:
      'The two closest ranges merge, so groups also scan the messages between them. No priority is lost.',
  },
  {
    what: 'Copies of the next prioritised jobs per broker, if their order jumps through the log',
    max: PRIORITY_READ_AHEAD_BYTES_MAX,
    unit: 'bytes',
    removedBy: 'Their delivery, or 10 to 20 seconds without one',
    atLimit: 'Further jobs are read from the database.',
  },
  {
    what: 'Positions and checksums of prioritised jobs per broker, at 8 bytes a job and 400 a batch',
    max: OUTLINE_BYTES_MAX,
    unit: 'bytes',
    removedBy: 'Retention, an empty backlog, or a change of leader',
    atLimit: "The oldest are dropped, and the next read of one of their jobs loads the job's whole batch.",
  },
  {
    what: 'State of unfinished messages per partition',
    max: PARTITION_LEASE_BYTES_MAX,
    unit: 'bytes',
    removedBy: 'An ack, dead-lettering, a seek or retention',
    atLimit: 'All unfinished messages of each group count towards its limit of leased messages.',
    meter: {
      name: 'lease_bytes_per_partition',
      kind: 'partition',
      read: (replica) => sum(leaseBytes(replica)),
    },
  },
  {
    what: 'Keys that wait for a turn or a permit per group and partition, with `order: fair` or `key_rate_limit`',
    max: ROTATING_KEYS_MAX,
    removedBy: "The delivery of the key's last message, and then its next permit",
    atLimit: 'Newer messages wait in offset order until there is room.',
  },
  {
    what: 'Job results per broker, on disk',
    max: ({ config }) => config.jobResultDiskBytesMax,
    unit: 'bytes',
    setting: 'BROKER_JOB_RESULT_DISK_BYTES',
    removedBy: '`result_retention_ms`, or a seek that replays the job',
    atLimit:
      'In the partitions that the broker leads, the groups with the most results lose their oldest ones, and health reports `results_evicted`.',
  },
  {
    what: 'Job outcomes (results, failures and cancellations) per broker, in memory',
    max: ({ config }) => config.jobOutcomeBytesMax,
    unit: 'bytes',
    setting: 'BROKER_JOB_OUTCOME_BYTES',
    removedBy: 'A flush to the database',
    atLimit:
      'Groups that store results are slowed down, and fail with `OVERLOADED` while the database is down.',
  },
  {
    what: 'Names of deleted groups that need a start position, per topic',
    max: RETIRED_GROUPS_MAX,
    removedBy: 'A new group with that name, or the deletion of the topic',
    atLimit: 'The oldest is forgotten. A replaced name stays protected while its successor exists.',
  },
  {
    what: 'Gaps between stored messages that a seek finds, to keep their job results and failures, per partition',
    max: REPLAY_GAPS_MAX,
    removedBy: 'The end of the seek',
    atLimit: `Then, or after reading ${REPLAY_SEARCH_BYTES_MAX / 2 ** 20} MiB of messages, it keeps all later results. SQL shows those of replayed jobs until they finish again.`,
  },
  {
    what: 'Blocks of 32 offsets with a cancelled job, per group and partition',
    max: CANCELLED_PAGES_MAX,
    removedBy: 'Retention of their messages, or a seek with `clear_cancellations`',
    atLimit: 'The oldest are forgotten, and a seek to them needs `clear_cancellations`.',
  },
  {
    what: 'Blocks of 32 offsets with a discarded job or a deleted dead letter, per group and partition. A run of wholly discarded blocks counts as one.',
    max: MARKED_PAGES_MAX,
    removedBy: `Retention of their messages, after ${MARK_KEPT_MS / 60_000} minutes, unless a replaced group has outcomes for them; or a seek that replays them`,
    atLimit:
      'The oldest are forgotten, and earlier jobs without a result become `unknown`, or get their status from a replaced group.',
  },
  {
    what: 'Offset ranges with the time of their acks, per group and partition',
    max: ACK_SPANS_MAX,
    removedBy: 'Deleting the group, or restarting the broker',
    atLimit: 'Ranges of similar age are joined, so a discard by age selects their older jobs later.',
  },
  {
    what: "Blocks of 32 offsets in a leader's index for job counts: with outcomes, per group and final state, or with deleted messages",
    max: INDEXED_PARTS_MAX,
    removedBy: `Retention, or ${COUNT_INDEX_IDLE_MS / 60_000} to ${(2 * COUNT_INDEX_IDLE_MS) / 60_000} minutes without a count`,
    atLimit: 'Counts are lower bounds or estimates.',
  },
  {
    what: 'Discards of single jobs whose caller is remembered, per partition',
    max: DISCARD_CALLS_MAX,
    removedBy: 'Restarting the broker',
    atLimit:
      'The oldest are forgotten. A request for one of them that the read manager has to resend fails with `TIMEOUT`.',
  },
  {
    what: 'Results of jobs that were discarded with their acks, per broker, and half as much per partition',
    max: DISCARDED_RESULTS_BYTES_MAX,
    unit: 'bytes',
    removedBy: `Age, after ${DISCARDED_RESULT_MS / 1000} seconds`,
    atLimit: 'The oldest are dropped, and a later `job.result()` fails with `JOB_UNKNOWN`.',
  },
  {
    what: 'Cancelled jobs that a group has not reached, per partition',
    max: CANCELLED_AHEAD_MAX,
    removedBy: 'Delivery of the earlier jobs, a seek or retention',
    atLimit: `Cancelling a job beyond the group's next ${CANCELLABLE_SPAN.toLocaleString('en-US')} messages fails with \`JOB_LIMIT\`.`,
  },
  {
    what: 'Leases that seeks have ended, per group and partition',
    max: REVOKED_LEASES_MAX,
    removedBy: 'Their expiry, or an ack, nack or release',
    atLimit: 'The oldest are forgotten, and cancelling such a job does not wait for its handler.',
  },
  {
    what: 'Jobs that long polls wait for, per partition',
    max: WATCHED_JOBS_MAX,
    removedBy: 'The end of a long poll',
    atLimit: 'Status requests fail with `OVERLOADED`.',
  },
  {
    what: 'Named members per group',
    max: GROUP_MEMBERS_MAX,
    removedBy: 'Leaving, or missed heartbeats',
    atLimit: 'A new member fails with `OVERLOADED`.',
    meter: { name: 'members_per_group', kind: 'broker', read: (broker) => broker.largestMemberCount() },
  },
  {
    what: 'Ranges of 32 or more offsets with individually removed dead letters, per partition',
    max: ERASED_RUNS_MAX,
    removedBy: 'Redriving or discarding the older dead letters, or retention',
    atLimit:
      'Removing another one fails with `INVALID_REQUEST`. `expired_retention_ms` stops 1,024 ranges earlier.',
    meter: {
      name: 'removed_dead_letters_per_partition',
      kind: 'partition',
      read: ({ info, logStart }) => erasedOf(info).from(logStart).runs.length,
    },
  },
  {
    what: 'Dead letters per partition of a dead-letter topic',
    max: INDEXED_LETTERS_MAX,
    removedBy: 'A redrive, a discard, retention or `expired_retention_ms`',
    atLimit:
      "A retry by job id can fail, and the source topic's results do not expire by age. `retention_acked_ms` no longer keeps the messages of expired jobs. If that many jobs failed without expiring, it deletes nothing, and the problem `deletion_held` is reported.",
    metric: 'sluice_problems',
  },
]

/** Returns the size of each consumer's leases in a partition. */
function leaseBytes({ committed }: PartitionReplica): readonly number[] {
  return Array.from(committed.leasingConsumers.values(), ({ table }) => table!.index.counts.bytes)
}
