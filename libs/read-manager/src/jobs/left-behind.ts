import type { MetadataFollower, PartitionClient } from '@sluice/broker-client'
import type { LeftJobs, ResponseOf } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import { type ConsumerInfo, mayHaveLeftJobs, type PartitionInfo, sharesOf } from '@sluice/metadata'
import { countUnmatched } from './delayed-jobs.js'
import { takenShares } from './job-owners.js'

export type LeftBehind = NonNullable<ResponseOf<'registerConsumer'>['left_behind']>

export interface LeftBehindParts {
  readonly metadata: Pick<MetadataFollower, 'state'>
  readonly partitions: Pick<PartitionClient, 'countLeftJobs' | 'listScheduled'>
  readonly clock: Clock
}

/** The time after which a count starts no further request to a partition. It is also the timeout of each request. */
const COUNT_MS = 2000

/**
 * Counts the jobs of a replaced group that no successor has. Returns `undefined` if the group has no successors, or
 * their filters cover all of its messages.
 */
export async function countLeftBehind(
  { metadata: { state }, partitions, clock }: LeftBehindParts,
  consumer: ConsumerInfo,
): Promise<LeftBehind | undefined> {
  if (!mayHaveLeftJobs(state, consumer)) return undefined
  const shares = takenShares(state, consumer)
  const deadline = clock.monotonic() + COUNT_MS
  const counts = { delayed: 0, waiting: 0, failed: 0 }
  const countDelayed = async (log: PartitionInfo): Promise<boolean> => {
    const taken = sharesOf(state, consumer).map(({ successor }) => successor.leases!.filter)
    const { count, accuracy } = await countUnmatched(
      { partitions, timeoutMs: COUNT_MS },
      log,
      consumer,
      taken,
    )
    counts.delayed = count
    return accuracy === 'exact'
  }
  const countStored = async ({ groupId }: PartitionInfo): Promise<boolean> => {
    let from: number | undefined = 0
    while (from !== undefined && clock.monotonic() < deadline) {
      const request = { consumerId: consumer.id, from, shares }
      const page: LeftJobs = await partitions.countLeftJobs(groupId, request, { timeoutMs: COUNT_MS })
      counts.waiting += page.waiting
      counts.failed += page.failed
      from = page.next
    }
    return from === undefined
  }
  // The delayed jobs come first, because one that becomes due meanwhile is then found in its partition.
  const log = state.scheduleLog(consumer.topic)
  const hasAllDelayed = log === undefined || (await countDelayed(log).catch(asIncomplete))
  const scans = state.partitionsOf(consumer.topic).map((one) => countStored(one).catch(asIncomplete))
  const isComplete = (await Promise.all(scans)).every(Boolean) && hasAllDelayed
  return { ...counts, accuracy: isComplete ? 'exact' : 'at_least' }
}

function asIncomplete(error: unknown): false {
  if (error instanceof BrokerError) return false
  throw error
}

/**
 * Returns a warning about the jobs that a replaced group still has, or `undefined` if it is certain that none was left
 * behind.
 */
export function leftBehindText(consumer: ConsumerInfo, left: LeftBehind | undefined): string | undefined {
  if (left === undefined) return undefined
  const { delayed, waiting, failed, accuracy } = left
  const isNone = delayed + waiting + failed === 0
  if (isNone && accuracy === 'exact') return undefined
  const amount = isNone
    ? 'may have'
    : `has ${accuracy === 'exact' ? '' : 'at least '}${delayed} delayed, ${waiting} waiting and ${failed} failed`
  return `Group ${consumer.groupName!} of topic ${consumer.topic} ${amount} jobs that no new group has taken over. To run them, start another group from it, with a filter for the rest.`
}

/** Returns why a job that was left behind cannot run, as the end of a sentence about that job or its dead letter. */
export function leftBehindReason({ groupName }: ConsumerInfo): string {
  return `was left behind by a replacement, because it does not match the group's filter. Start another group from group ${groupName!}, with a filter that matches it.`
}
