import { CANCELLED_DELAYS_MAX, GROUP_CANCELLATIONS_MAX } from '@sluice/domain'
import {
  DEDUP_KEYS_PER_PARTITION_MAX,
  DUPLICATE_WINDOW_CALLS,
  HELD_KEYS_PER_PARTITION_MAX,
  IDEMPOTENCY_KEYS_PER_BROKER_MAX,
  REMEMBERED_PRODUCERS_MAX,
  SOURCES_MAX,
  STORED_TICKETS_PER_PARTITION_MAX,
  TICKETS_PER_PARTITION_MAX,
} from '@sluice/partition'
import { DEDUP_KEYS_PER_BROKER_MAX, TICKETS_PER_BROKER_MAX } from '../../replica/dedup-key-policy.js'
import { HELD_KEYS_PER_BROKER_MAX } from '../../replica/key-holds.js'
import { REQUEST_QUEUE } from '../../scheduling/index-lock.js'
import type { PartitionReplica } from '../../replica/partition-replica.js'
import { KEPT_SHARE } from '../../retention/key-eviction.js'
import type { Limit } from '../limit.js'
import { sum } from './sum.js'

const DEDUP_KEYS = {
  removedBy: "The end of the topic's `dedup_window_ms`",
  atLimit: 'Batches that contain a dedup key fail with `OVERLOADED`.',
}

const HELD_KEYS = {
  removedBy:
    'Publishing the delayed message once it is due, or `dedup_window_ms` after the key became free. Above half the limit, free keys are evicted sooner.',
}

function atHeldLimit(max: number): string {
  return `With \`dedup_until: removed\`, the oldest completed jobs and then the oldest failed jobs lose their keys, down to ${(max * KEPT_SHARE).toLocaleString('en-US')} keys. If no key can be evicted, batches that contain such a key fail with \`OVERLOADED\`, and due messages wait to be published.`
}

/** Omits the keys that only finished jobs keep, because they normally fill the table. It counts jobs of the fastest group. */
function countHeldKeys({ heldKeys: { size, keptCount }, consumers }: PartitionReplica): number {
  if (keptCount === 0) return size
  const backlogs = Array.from(consumers.leasingIds(), (id) => consumers.countUnread(id))
  return size - keptCount + Math.min(keptCount, ...backlogs)
}

export const PUBLISHING: readonly Limit[] = [
  {
    what: 'Messages and dead letters',
    max: "The topic's retention settings, or else the disk",
    removedBy: '[Retention](../concepts/topics.md#retention), compaction, or deleting the topic',
    atLimit:
      'Retention deletes the oldest messages. On a [full disk](../operating/disk-space.md), publishing fails with `OVERLOADED`.',
    metric: 'sluice_disk_free_bytes',
  },
  {
    what: 'Delayed messages and schedules per topic',
    max: ({ config }) => config.scheduledMessagesMax,
    setting: 'BROKER_SCHEDULED_MESSAGES_MAX',
    removedBy: 'Publishing or cancelling the message, or deleting the schedule',
    atLimit: 'New ones fail with `SCHEDULE_LIMIT`.',
    meter: {
      name: 'scheduled_messages_per_topic',
      kind: 'partition',
      read: (replica, broker) => broker.scheduledCount(replica),
    },
  },
  {
    what: "Queued lookups of a topic's delayed jobs, and likewise moves, cancellations, lists and edits",
    max: REQUEST_QUEUE.countMax,
    removedBy: 'Serving the request, or its timeout',
    atLimit: 'Further requests of that kind fail with `OVERLOADED`.',
  },
  {
    what: 'Dedup keys per partition',
    max: DEDUP_KEYS_PER_PARTITION_MAX,
    ...DEDUP_KEYS,
    meter: { name: 'dedup_keys_per_partition', kind: 'partition', read: ({ dedupKeys }) => dedupKeys.size },
  },
  {
    what: 'Dedup keys per broker',
    max: DEDUP_KEYS_PER_BROKER_MAX,
    ...DEDUP_KEYS,
    meter: {
      name: 'dedup_keys_per_broker',
      kind: 'broker',
      read: ({ replicas }) => sum(Array.from(replicas.values(), ({ dedupKeys }) => dedupKeys.size)),
    },
  },
  {
    what: 'Dedup keys of delayed messages per topic, and of unique jobs per partition',
    max: HELD_KEYS_PER_PARTITION_MAX,
    ...HELD_KEYS,
    atLimit: atHeldLimit(HELD_KEYS_PER_PARTITION_MAX),
    meter: { name: 'held_keys_per_partition', kind: 'partition', read: countHeldKeys },
  },
  {
    what: 'Dedup keys of delayed messages and unique jobs per broker',
    max: HELD_KEYS_PER_BROKER_MAX,
    ...HELD_KEYS,
    atLimit: atHeldLimit(HELD_KEYS_PER_BROKER_MAX),
    meter: {
      name: 'held_keys_per_broker',
      kind: 'broker',
      read: ({ replicas }) => sum(Array.from(replicas.values(), countHeldKeys)),
    },
  },
  {
    what: 'Tickets of delayed and outbox jobs per partition',
    max: STORED_TICKETS_PER_PARTITION_MAX,
    removedBy: '[Expiry](../edge-cases/jobs.md#delayed-and-outbox-jobs)',
    atLimit:
      'Every five minutes, the oldest are deleted, and their job ids become `unknown`. Jobs with and without a dedup key are counted separately.',
  },
  {
    what: 'Listed jobs that were cancelled while delayed, per topic',
    max: CANCELLED_DELAYS_MAX,
    removedBy: "The end of the longest `result_retention_ms` of the topic's groups",
    atLimit: 'The oldest are no longer listed. Their status stays `cancelled`.',
  },
  {
    what: 'Delayed jobs that a group has cancelled while they wait for other groups, per topic',
    max: GROUP_CANCELLATIONS_MAX,
    removedBy: 'Publishing or replacing the message, or cancelling it for all groups',
    atLimit: 'A further one fails with `JOB_LIMIT`. A job counts once for each group that has cancelled it.',
  },
  {
    what: 'Tickets in memory per partition',
    max: TICKETS_PER_PARTITION_MAX,
    removedBy: 'Expiry',
    atLimit: 'The oldest are evicted, and are then read from the database.',
  },
  {
    what: 'Tickets in memory per broker',
    max: TICKETS_PER_BROKER_MAX,
    removedBy: 'Expiry',
    atLimit: 'Periodically, each partition evicts its share of the excess.',
  },
  {
    what: 'Sources per partition',
    max: SOURCES_MAX,
    removedBy: 'Deleting the source',
    atLimit: 'A new source fails with `SOURCE_LIMIT`.',
    meter: {
      name: 'sources_per_partition',
      kind: 'partition',
      read: ({ committed }) => committed.sources.size,
    },
  },
  {
    what: 'Idempotency keys per partition',
    max: DUPLICATE_WINDOW_CALLS,
    removedBy: '[Expiry](../guides/http-idempotency.md#the-deduplication-window)',
    atLimit: 'The oldest key is evicted, so a late retry of its request is stored again.',
  },
  {
    what: 'Idempotency keys per broker',
    max: IDEMPOTENCY_KEYS_PER_BROKER_MAX,
    removedBy: 'Expiry',
    atLimit: 'The partition with the most keys evicts its older half.',
  },
  {
    what: 'Producer sequences per partition, one for each write manager process or Kafka producer',
    max: REMEMBERED_PRODUCERS_MAX,
    removedBy: 'Newer producers',
    atLimit:
      'The longest-idle producer is evicted. A key that has more than half of them loses its own first, unless another has been idle for a day.',
  },
]
