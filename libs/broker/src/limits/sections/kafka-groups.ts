import { GROUP_LIMITS } from '@sluice/kafka-groups'
import { GROUP_LOG_PARTITION_COUNT } from '@sluice/metadata'
import { PATTERN_LIMITS } from '../../kafka/groups/topic-patterns.js'
import type { Limit } from '../limit.js'

const KAFKA_GROUP_REMOVAL = 'Deleting the group or its topics, or `SLUICE_KAFKA_OFFSETS_RETENTION_MS`'

export const KAFKA: readonly Limit[] = [
  {
    what: `Kafka groups in each of the ${GROUP_LOG_PARTITION_COUNT} coordinators`,
    max: GROUP_LIMITS.groupsMax,
    removedBy: KAFKA_GROUP_REMOVAL,
    atLimit:
      'The limit applies to the [share](../operating/kafka-groups.md#groups-and-access-keys) of each key. The longest-idle empty group of that key is evicted, and groups that hold a work queue last. Otherwise, joins fail with `GROUP_MAX_SIZE_REACHED` and commits with `INVALID_COMMIT_OFFSET_SIZE`.',
    meter: { name: 'kafka_groups_per_coordinator', kind: 'kafka' },
  },
  {
    what: 'Members and committed offsets per coordinator',
    max: GROUP_LIMITS.stateBytesMax,
    unit: 'bytes',
    removedBy: KAFKA_GROUP_REMOVAL,
    atLimit: 'The same as for the number of groups.',
    meter: { name: 'kafka_group_bytes_per_coordinator', kind: 'kafka' },
  },
  {
    what: 'The same, for a key without `consume:*`',
    max: GROUP_LIMITS.narrowBytesMax,
    unit: 'bytes',
    removedBy: KAFKA_GROUP_REMOVAL,
    atLimit: 'The same, but a group with offsets is evicted only after seven idle days.',
  },
  {
    what: 'Members per Kafka group',
    max: GROUP_LIMITS.membersMax,
    removedBy: 'Leaving, or the session timeout',
    atLimit: 'A new member fails with `GROUP_MAX_SIZE_REACHED`.',
    meter: { name: 'kafka_members_per_group', kind: 'kafka' },
  },
  {
    what: 'Member metadata per Kafka group',
    max: GROUP_LIMITS.groupBytesMax,
    unit: 'bytes',
    removedBy: 'Leaving, or the session timeout',
    atLimit: 'A new member fails with `GROUP_MAX_SIZE_REACHED`.',
    meter: { name: 'kafka_member_bytes_per_group', kind: 'kafka' },
  },
  {
    what: 'Topics per member with `group.protocol=consumer`',
    max: GROUP_LIMITS.memberTopicsMax,
    removedBy: 'Leaving, or the session timeout',
    atLimit: 'The heartbeat fails with `GROUP_MAX_SIZE_REACHED`.',
  },
  {
    what: 'Cached matches of topic patterns per broker',
    max: PATTERN_LIMITS.cacheBytesMax,
    unit: 'bytes',
    removedBy: 'Eviction, or a restart',
    atLimit: 'The least recently used pattern is evicted, and matched again on its next use.',
  },
]
