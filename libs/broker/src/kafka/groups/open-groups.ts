import type { KafkaLowestOffset } from '@sluice/contracts'
import { GROUP_LIMITS, idLimitsOf, TRANSACTION_LIMITS } from '@sluice/kafka-groups'
import type { PartitionInfo } from '@sluice/metadata'
import type { Handler } from '../handler.js'
import type { KafkaParts } from '../kafka-parts.js'
import { OperatorCalls } from '../transactions/operator-calls.js'
import { OverdueTransactions } from '../transactions/overdue-transactions.js'
import { Participants } from '../transactions/participants.js'
import type { ResponseHolds } from '../forwarding/response-holds.js'
import { producerRequestHandlers } from '../transactions/producer-requests.js'
import { transactionAdminHandlers } from '../transactions/transaction-admin.js'
import { TransactionReports } from '../transactions/transaction-reports.js'
import { consumerHeartbeats } from './consumer-heartbeats.js'
import { Coordinators } from './coordinators.js'
import { CoordinatorCalls } from './coordinator-calls.js'
import { findCoordinator } from './find-coordinator.js'
import { groupAdminHandlers } from './group-admin.js'
import type { GroupParts } from './group-parts.js'
import { GroupReports } from './group-reports.js'
import { lowestOffsets } from './lowest-offsets.js'
import { membershipHandlers } from './membership.js'
import { offsetChangeHandlers } from './offset-changes.js'
import { offsetFetch } from './offset-fetch.js'
import { RemovalAudit } from './removal-audit.js'
import { SluiceGroups } from './sluice-groups.js'
import { StandaloneClients } from './standalone-clients.js'

export function openGroups(
  kafka: KafkaParts,
  holds: ResponseHolds,
): {
  readonly handlers: readonly Handler[]
  readonly reports: GroupReports
  readonly calls: CoordinatorCalls
  readonly transactionReports: TransactionReports
  readonly operatorCalls: OperatorCalls
  readonly lowestOffsets: (
    partitions: readonly PartitionInfo[],
  ) => Promise<ReadonlyMap<number, KafkaLowestOffset>>
  checkConsistency(): void
  close(): Promise<void>
} {
  const { offsetsRetentionMs, consumerSessionTimeoutMs } = kafka.config
  const limits = { ...GROUP_LIMITS, offsetsRetentionMs, consumerSessionTimeoutMs }
  const standalone = new StandaloneClients()
  const audit = new RemovalAudit(kafka)
  const coordinators = new Coordinators({
    ...kafka,
    limits,
    standalone,
    audit,
    transactionLimits: {
      ...TRANSACTION_LIMITS,
      ...idLimitsOf(kafka.config.transactionalIdsMax),
      timeoutMsMax: kafka.config.transactionTimeoutMsMax,
      retentionMs: kafka.config.transactionalIdRetentionMs,
    },
    participants: () => participants,
    endedTransactions: { committed: 0, aborted: 0, timedOut: 0 },
  })
  const participants: Participants = new Participants(kafka, coordinators)
  const overdue = new OverdueTransactions({ ...kafka, coordinators }, participants)
  let creating: Promise<void> | undefined
  const createLog = async (): Promise<void> => {
    if (coordinators.partitions.length > 0) return
    creating ??= kafka.topics
      .propose({ kind: 'create-group-log', at: kafka.clock.now() })
      .finally(() => (creating = undefined))
    await creating
  }
  const parts: GroupParts = {
    ...kafka,
    coordinators,
    sluiceGroups: new SluiceGroups(kafka),
    standalone,
    memberConnections: new WeakSet(),
    createLog,
  }
  return {
    handlers: [
      findCoordinator(parts),
      ...membershipHandlers(parts),
      consumerHeartbeats(parts),
      ...offsetChangeHandlers(parts),
      offsetFetch(parts),
      ...groupAdminHandlers(parts),
      ...producerRequestHandlers(parts, holds),
      ...transactionAdminHandlers(parts),
    ],
    reports: new GroupReports(parts),
    calls: new CoordinatorCalls(parts),
    transactionReports: new TransactionReports(parts),
    operatorCalls: new OperatorCalls(parts),
    lowestOffsets: (partitions) => lowestOffsets(parts, partitions),
    checkConsistency: () => coordinators.checkConsistency(),
    close: () => {
      overdue.close()
      coordinators.close()
      return audit.close()
    },
  }
}
