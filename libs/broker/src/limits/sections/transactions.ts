import { GROUP_LIMITS, idLimitsOf, TRANSACTION_LIMITS } from '@sluice/kafka-groups'
import { GROUP_LOG_PARTITION_COUNT } from '@sluice/metadata'
import {
  ABORTED_RANGES_MAX,
  ABORTED_RANGES_RESERVE,
  ENDED_TRANSACTIONS_MAX,
  OPEN_TRANSACTIONS_MAX,
  peakOpenLoad,
} from '@sluice/partition'
import type { Limit } from '../limit.js'

const ID_REMOVAL = 'The expiry of idle ids after `SLUICE_KAFKA_TRANSACTIONAL_ID_RETENTION_MS`'
const TRANSACTION_END = 'A commit, an abort, or the transaction timeout'

export const TRANSACTIONS: readonly Limit[] = [
  {
    what: `Transactional ids of one key in each of the ${GROUP_LOG_PARTITION_COUNT} coordinators`,
    max: ({ config }) => config.kafka.transactionalIdsMax,
    setting: 'SLUICE_KAFKA_TRANSACTIONAL_IDS_MAX',
    removedBy: ID_REMOVAL,
    atLimit: `One of the key's ids that has been idle for ${TRANSACTION_LIMITS.evictableMs / 60_000} minutes is [evicted](../edge-cases/kafka.md#transactional-ids). If there is none, a new id fails with \`POLICY_VIOLATION\`.`,
    meter: { name: 'transactional_ids_per_coordinator', kind: 'kafka' },
  },
  {
    what: 'Transaction state of one key per coordinator',
    max: ({ config }) => idLimitsOf(config.kafka.transactionalIdsMax).stateBytesMax,
    setting: 'SLUICE_KAFKA_TRANSACTIONAL_IDS_MAX',
    unit: 'bytes',
    removedBy: ID_REMOVAL,
    atLimit: 'The same as for the number of ids.',
    meter: { name: 'transaction_bytes_per_coordinator', kind: 'kafka' },
  },
  {
    what: 'Partitions per transaction',
    max: TRANSACTION_LIMITS.partitionsMax,
    removedBy: TRANSACTION_END,
    atLimit: 'Adding a partition fails with `POLICY_VIOLATION`.',
  },
  {
    what: 'Groups per transaction',
    max: TRANSACTION_LIMITS.groupsMax,
    removedBy: TRANSACTION_END,
    atLimit: 'Adding a group fails with `POLICY_VIOLATION`.',
  },
  {
    what: 'State of one transaction, with the names of its topics and groups',
    max: TRANSACTION_LIMITS.recordBytesMax,
    unit: 'bytes',
    removedBy: TRANSACTION_END,
    atLimit: 'Adding a partition or a group fails with `POLICY_VIOLATION`.',
  },
  {
    what: "Open transactions of one key in a coordinator's groups",
    max: GROUP_LIMITS.openTransactionsMax,
    removedBy: TRANSACTION_END,
    atLimit: 'Adding a group fails with `POLICY_VIOLATION`.',
  },
  {
    what: 'Open transactions of one key per partition',
    max: OPEN_TRANSACTIONS_MAX,
    removedBy: TRANSACTION_END,
    atLimit: 'A new transaction fails with `POLICY_VIOLATION`.',
    meter: {
      name: 'open_transactions_per_partition',
      kind: 'partition',
      read: ({ committed }) => peakOpenLoad(committed.transactions?.open() ?? []),
    },
  },
  {
    what: '[Aborted ranges](../edge-cases/kafka.md#aborted-ranges) per partition',
    max: ABORTED_RANGES_MAX,
    removedBy: 'The removal of aborted messages, and retention',
    atLimit: `A new transaction fails with \`POLICY_VIOLATION\`. Keys with fewer than ${ABORTED_RANGES_RESERVE.perPrincipal} ranges share ${ABORTED_RANGES_RESERVE.total} more.`,
    meter: {
      name: 'aborted_ranges_per_partition',
      kind: 'partition',
      read: ({ committed }) => committed.transactions?.abortedCount ?? 0,
    },
  },
  {
    what: 'Producers whose last transaction a partition or a group coordinator remembers',
    max: ENDED_TRANSACTIONS_MAX,
    removedBy: 'Newer producers',
    atLimit:
      'The producer whose transaction ended first is evicted. A key that has more than half of them loses its own first.',
  },
]
