import type { PartitionClient } from '@sluice/broker-client'
import { BrokerError, type GroupId, hasFeature } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import type { MetadataState } from '@sluice/metadata'
import type { Published } from './published.js'

interface LookupParts {
  readonly state: Pick<MetadataState, 'settings' | 'partitionsOf'>
  readonly client: Pick<PartitionClient, 'jobStatus'>
  readonly clock: Clock
}

const LOOKUP_MS = 2000

/**
 * Gives duplicates the timestamps of their originals, which are part of their job ids. A partition remembers only when it
 * first saw an id, and the producer may have set another timestamp. The messages are stored, so a failed lookup is ignored.
 */
export async function withOriginalTimestamps(
  parts: LookupParts,
  topic: string,
  messages: readonly Published[],
): Promise<readonly Published[]> {
  if (!hasFeature(parts.state.settings.featureLevel, 'jobs')) return messages
  const offsets = new Map<string, Set<number>>()
  for (const message of messages)
    if (message.duplicate === true && 'offset' in message)
      offsets.set(
        message.partition,
        (offsets.get(message.partition) ?? new Set<number>()).add(message.offset),
      )
  const lookups = parts.state
    .partitionsOf(topic)
    .filter(({ name }) => offsets.has(name))
    .map(
      async ({ name, groupId }) =>
        [name, await timestampsAt(parts, groupId, [...offsets.get(name)!])] as const,
    )
  const found = new Map(await Promise.all(lookups))
  return messages.map((message) => {
    const timestamp = 'offset' in message ? found.get(message.partition)?.get(message.offset) : undefined
    return timestamp === undefined ? message : { ...message, timestamp }
  })
}

async function timestampsAt(
  { client, clock }: LookupParts,
  raftGroupId: GroupId,
  offsets: readonly number[],
): Promise<ReadonlyMap<number, number | undefined>> {
  const found = new Map<number, number | undefined>()
  const deadline = clock.monotonic() + LOOKUP_MS
  try {
    while (found.size < offsets.length && clock.monotonic() < deadline) {
      const jobs = offsets.filter((offset) => !found.has(offset)).map((offset) => ({ offset }))
      for (const { job } of await client.jobStatus(
        raftGroupId,
        { jobs, waitMs: 0 },
        { timeoutMs: LOOKUP_MS },
      ))
        found.set(job.offset, job.timestamp)
    }
  } catch (error) {
    if (!(error instanceof BrokerError)) throw error
  }
  return found
}
