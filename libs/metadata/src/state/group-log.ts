import { GROUP_LOG } from '@sluice/domain'
import type { MetadataOutcome } from './outcome.js'
import type { ClusterTables } from './tables.js'
import { noBrokerTakesReplicas } from './too-few-brokers.js'
import type { CommandOf } from '../command/command.js'

/** Group names are hashed to these partitions, so their number must never change. */
export const GROUP_LOG_PARTITION_COUNT = 8

export function createGroupLog(
  tables: ClusterTables,
  { at }: CommandOf<'create-group-log'>,
): MetadataOutcome {
  if (tables.topics.has(GROUP_LOG)) return { result: {}, changes: {} }
  const log = tables.newTopic(GROUP_LOG, GROUP_LOG_PARTITION_COUNT, tables.settings.replicationFactor, { at })
  if (log === undefined) return noBrokerTakesReplicas(tables)
  return { result: {}, changes: { topics: [log], partitions: [...log.partitions] } }
}

export function noteRemovedGroups(
  tables: ClusterTables,
  command: CommandOf<'note-removed-groups'>,
): MetadataOutcome {
  const event = tables.record(command, `kafka-groups-${command.cause}`, 'cluster', command.reason)
  return { result: {}, changes: { auditEvents: [event] } }
}

export function noteTransactionChange(
  tables: ClusterTables,
  command: CommandOf<'note-aborted-transaction' | 'note-freed-id'>,
): MetadataOutcome {
  const kind = command.kind === 'note-freed-id' ? 'transactional-id-freed' : 'transaction-aborted'
  const event = tables.record(command, kind, 'cluster', command.reason)
  return { result: {}, changes: { auditEvents: [event] } }
}
