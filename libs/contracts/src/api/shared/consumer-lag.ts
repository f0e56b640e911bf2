import Type from 'typebox'
import { Count, Flag, List, PartitionName, Strict } from '../../definition/response.js'

export const Cursor = Count('Offset of the next message that the consumer will receive.')

export const LagIsUpperBound = Type.Optional(
  Flag(
    "Present if `lag` may include messages that the group's filter will skip, because there are too many to scan.",
  ),
)

const LeaseCount = (description: string) => Type.Optional(Count(`With \`ack: each\`: ${description}`))

const leaseCounts = {
  undelivered: LeaseCount('messages that no worker has attempted, including blocked ones.'),
  leased: LeaseCount('messages that are leased to workers.'),
  backing_off: LeaseCount('nacked messages that are waiting for a retry.'),
  blocked: LeaseCount(
    "messages that are waiting for an earlier message with the same key, or for their key's turn.",
  ),
  parked: LeaseCount('dead letters that block their key or partition.'),
}

export const consumerLag = {
  lag: Count('The consumer lag in messages, summed over all partitions.'),
  lag_is_upper_bound: LagIsUpperBound,
  ...leaseCounts,
  partitions: List(
    Strict({
      partition: PartitionName,
      cursor: Cursor,
      end: Count('The offset that the next message published to the partition will have.'),
      lag: Count('The consumer lag in this partition, in messages.'),
      lag_is_upper_bound: LagIsUpperBound,
      ...leaseCounts,
      last_acked: Type.Optional(
        Strict({
          offset: Count(
            'The offset of the message that was most recently acknowledged with `log_epoch`, since the last seek.',
          ),
          log_epoch: Count('The log epoch of that message.'),
        }),
      ),
    }),
    'The position and lag in each partition.',
  ),
}
