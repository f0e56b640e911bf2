import type { LeasedRange } from '@sluice/contracts'
import type { ConsumerOutcome, LoggedSettlement } from '@sluice/partition'
import type { PartitionLeader } from '../../replica/partition-replica.js'
import { withoutRanges } from './leased-ranges.js'

export type SettleOperation = LoggedSettlement & {
  readonly consumerId: number
  readonly messages: readonly LeasedRange[]
}

/**
 * Proposes an ack or a nack, but rejects it for the jobs that await their move to the dead-letter topic. Those still
 * have their worker's request id, so that worker's ack would finish them without a dead letter, and its nack would
 * delay the move. Only the leader can check this, because replicas of all versions must apply an operation in the same
 * way.
 */
export function settleUnlessRejected(
  leader: PartitionLeader,
  operation: SettleOperation,
): Promise<ConsumerOutcome> {
  const dead = leader.proposedLeases(operation.consumerId).awaitingMoveAmong(operation.messages)
  if (dead.length === 0) return leader.updateConsumer(operation)
  return leader
    .updateConsumer({ ...operation, messages: withoutRanges(operation.messages, dead) })
    .then((outcome) => ({ ...outcome, rejected: [...(outcome.rejected ?? []), ...dead] }))
}
