import type { MetadataFollower, PartitionClient } from '@sluice/broker-client'
import { afterChange, BrokerError, hadFeature } from '@sluice/domain'
import { systemRandom } from '@sluice/foundation'
import type { ConsumerInfo } from '@sluice/metadata'
import type { StoredJob } from './job-directory.js'

interface DiscardCallParts {
  readonly metadata: Pick<MetadataFollower, 'state'>
  readonly partitions: Pick<PartitionClient, 'discardCalls'>
  readonly timeoutMs: number
}

/**
 * One caller's discard of one job. The leader reports `done` only to the attempt that discards the job, and that
 * response can be lost. So the discard's log entry names the call, which asks for that name if it was resent.
 */
export class DiscardCall {
  readonly id: number = systemRandom().below(2 ** 31)
  /** True once an attempt has failed that may have discarded the job. */
  isInDoubt = false

  /**
   * Returns whether an attempt without a response has discarded a job that is now `unknown`.
   * @param consumers those in which the call may have discarded it
   * @throws BrokerError TIMEOUT if the leader cannot tell
   */
  async wasFirst(
    parts: DiscardCallParts,
    consumers: readonly ConsumerInfo[],
    { partition, position: { offset } }: StoredJob,
  ): Promise<boolean> {
    if (!this.isInDoubt) return false
    const request = { consumerIds: consumers.map(({ id }) => id), offset }
    const callIds = hadFeature(parts.metadata.state.settings.featureLevel, 'discardCalls')
      ? await afterChange(parts.partitions.discardCalls(partition.groupId, request, parts))
      : []
    if (callIds.length > 0) return callIds.includes(this.id)
    throw new BrokerError(
      'TIMEOUT',
      `The job is gone, but a response of the leader of ${partition.name} was lost, so it is unknown whether this request has discarded it. Do not retry the request.`,
      { outcome: 'unknown' },
    )
  }
}

/** Returns the options of a request to the leader that serves these calls. */
export function optionsFor(
  { timeoutMs }: { readonly timeoutMs: number },
  calls: readonly (DiscardCall | undefined)[],
): { readonly timeoutMs: number; readonly onDoubt: () => void } {
  return {
    timeoutMs,
    onDoubt() {
      for (const call of calls) if (call !== undefined) call.isInDoubt = true
    },
  }
}
