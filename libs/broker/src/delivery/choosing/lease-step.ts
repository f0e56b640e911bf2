import type { LeaseRequest } from '@sluice/contracts'
import type { ConsumerLeases } from '@sluice/partition'
import type { PartitionLeader } from '../../replica/partition-replica.js'
import type { MessageReader } from '../reading/filtered-reader.js'
import type { LeasedMessages } from '../leasing/leased-messages.js'

export type Next = 'continue' | 'done'
/** The result of one step of a lease request. It is a promise only if the step had to wait. */
export type Step = Next | Promise<Next>

/** What all steps of one lease request share. */
export interface PassParts {
  readonly leader: PartitionLeader
  /** Reads the partition through the consumer's filter, if it has one. */
  readonly reader: MessageReader
  readonly request: LeaseRequest
  readonly leased: LeasedMessages
}

/** Chooses the messages of one lease request, in one order. */
export interface OrderPass {
  /**
   * Leases the next messages, or does work that their lease needs, such as loading them. It must not await between
   * choosing messages and proposing their lease, and must limit how often it continues without a message.
   * @param leases includes the proposed operations, and is valid until the step proposes another or awaits
   */
  step(leases: ConsumerLeases, now: number): Step
  /**
   * True if the next step will lease a range, so that its lease operation can also report the messages that retention
   * has deleted.
   */
  canReportDeleted(leases: ConsumerLeases): boolean
}
