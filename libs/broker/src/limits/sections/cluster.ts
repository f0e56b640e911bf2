import { AUDIT_EVENTS_PER_CATEGORY_MAX, RECOVERIES_MAX } from '@sluice/metadata'
import { AUDIT_EVENTS_MAX, OLDER_AUDIT_EVENTS_MAX } from '@sluice/persistence'
import { CLUSTER_LIMITS } from '../../cluster-limits.js'
import type { Limit } from '../limit.js'

export const CLUSTER: readonly Limit[] = [
  {
    what: 'Partitions of all topics, including dead-letter topics and internal logs',
    max: ({ config }) => config.clusterLimits.partitions,
    setting: CLUSTER_LIMITS.partitions.setting,
    removedBy: 'Deleting or shrinking a topic',
    atLimit:
      "New topics, new partitions and a topic's first delayed message fail with `PARTITION_LIMIT`. Dead-letter topics can exceed the limit by a tenth.",
    meter: { name: 'partitions', kind: 'cluster', read: ({ counts }) => counts.partitions },
  },
  {
    what: 'Partitions per topic',
    max: '`SLUICE_TOPIC_PARTITIONS_MAX`',
    removedBy: 'Shrinking the topic',
    atLimit: 'Automatic growth stops, and adding a partition fails with `PARTITION_LIMIT`.',
  },
  {
    what: 'Consumer groups, counted once for each topic that they consume',
    max: ({ config }) => config.clusterLimits.groups,
    setting: CLUSTER_LIMITS.groups.setting,
    removedBy: 'Deleting the group or its topic',
    atLimit: 'A new group fails with `GROUP_LIMIT`.',
    meter: { name: 'groups', kind: 'cluster', read: ({ counts }) => counts.groups },
  },
  {
    what: 'Registered producers and consumers',
    max: ({ config }) => config.clusterLimits.registrations,
    setting: CLUSTER_LIMITS.registrations.setting,
    removedBy: 'Deregistration, expiry, `sluice client prune`, or deleting the topic',
    atLimit:
      'Registration fails with `REGISTRATION_LIMIT`. Ephemeral clients can still use a tenth of the limit.',
    meter: { name: 'registrations', kind: 'cluster', read: ({ counts }) => counts.registrations },
  },
  {
    what: "Token buckets of shared rate limits, in the metadata leader's memory",
    max: 'One per consumer',
    removedBy: 'Deleting the consumer, once the number of buckets has doubled',
    atLimit: 'The limits of groups and registrations apply.',
  },
  {
    what: 'Access keys',
    max: ({ config }) => config.clusterLimits.accessKeys,
    setting: CLUSTER_LIMITS.accessKeys.setting,
    removedBy: 'Revoking the key',
    atLimit: 'A new key replaces the oldest expired key, or fails with `ACCESS_KEY_LIMIT` if there is none.',
    meter: {
      name: 'access_keys',
      kind: 'cluster',
      read: (state, now) => state.accessKeys().filter(({ expiresAt = Infinity }) => expiresAt > now).length,
    },
  },
  {
    what: 'Records of forced recoveries',
    max: RECOVERIES_MAX,
    removedBy: 'Nothing, because they fence the lost brokers',
    atLimit: 'A recovery fails with `RECOVERY_REFUSED`.',
    meter: { name: 'forced_recoveries', kind: 'cluster', read: (state) => state.recoveries().length },
  },
  {
    what: 'Rebalance plans',
    max: 'The newest plan',
    removedBy: 'The next plan',
    atLimit: 'While a plan runs, another fails with `PLAN_RUNNING`.',
  },
  {
    what: 'Replica moves in flight',
    max: '4 of any size, or up to 256 with 32 MiB together; `moves_at_once` sets a number instead',
    removedBy: 'The end of a move',
    atLimit: 'The next move waits.',
  },
  {
    what: 'Audit events per category in the API',
    max: AUDIT_EVENTS_PER_CATEGORY_MAX,
    removedBy: 'Newer events',
    atLimit: 'The oldest event is evicted.',
  },
  {
    what: 'Rows of the table `audit_events`',
    max: AUDIT_EVENTS_MAX,
    removedBy: 'Newer events',
    atLimit: `The oldest row is deleted. Up to ${OLDER_AUDIT_EVENTS_MAX} older rows remain if they are not about the liveness or expiry of clients.`,
  },
]
