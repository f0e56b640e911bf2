import { BrokerError } from '@sluice/domain'
import type { ConsumerOutcome } from '@sluice/partition'
import { acknowledge } from './acks/job-acks.js'
import type { PartitionReader } from './reading/partition-reader.js'
import { findReplayGaps, gapsToKeep } from './reading/replay-gaps.js'
import type { TakeoverFence } from './groups/takeover-fence.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { checkRemovable } from '../replica/removable-outcomes.js'

const UNPARKED_AT_ONCE = 10_000

interface Seek {
  readonly consumerId: number
  readonly requestId: string
  readonly offset: number
  readonly clearsCancellations: boolean
}

/** Moves a consumer in either direction. @throws BrokerError JOB_LIMIT, GROUP_MISMATCH */
export async function seekConsumer(
  leader: PartitionLeader,
  { reader, takeovers }: { readonly reader: PartitionReader; readonly takeovers: TakeoverFence },
  { clearsCancellations, ...seek }: Seek,
): Promise<ConsumerOutcome> {
  const { consumerId, offset } = seek
  const operation = { ...seek, kind: 'set', forwardOnly: false } as const
  if (leader.projection.keepsOutcomes(consumerId)) leader.openOutcomeLog(consumerId)
  const checking = checkRemovable(leader.replica, consumerId, [[offset, Infinity]])
  if (checking !== undefined) await checking
  const searching = findReplayGaps(leader, reader, seek)
  const found = searching === undefined ? [] : await searching
  const confirming = takeovers.confirm(leader)
  if (confirming !== undefined) await confirming
  for (;;) {
    takeovers.checkSeek(consumerId)
    const leases = leader.proposedLeases(consumerId)
    if (leases.outcomeLog === undefined) return leader.updateConsumer(operation)
    const { forgottenTo } = leases.outcomeLog.summary
    if (offset < forgottenTo && !clearsCancellations)
      throw new BrokerError(
        'JOB_LIMIT',
        `the group has cancelled too many jobs in ${leader.replica.info.name} to remember those before offset ${forgottenTo}: seek to that offset or a later one, or set clear_cancellations`,
        { component: 'broker', outcome: 'no' },
      )
    // The parked jobs before the new offset are acknowledged first. They are already dead-lettered, but only an ack
    // stores their outcomes.
    const messages = leases
      .parked()
      .filter(({ from }) => from < offset)
      .slice(0, UNPARKED_AT_ONCE)
    if (messages.length === 0) {
      const gaps = gapsToKeep(leases, offset, found)
      return leader.updateConsumer({
        ...operation,
        ...(clearsCancellations && { clearsCancellations }),
        ...(gaps.length > 0 && { gaps }),
      })
    }
    await acknowledge(leader, reader, { consumerId, messages })
  }
}
