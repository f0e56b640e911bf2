import { BrokerError, type GroupId, hasFeature } from '@sluice/domain'
import type { MetadataState } from '@sluice/metadata'
import type { Published } from '../published.js'
import type { Lookups } from './key-lookup.js'

const LOOKUP_MS = 2000

/**
 * Gives duplicates the timestamps of their originals, which are part of their job ids. A partition remembers only when it
 * first saw an id, and the producer may have set another timestamp. The messages are stored, so a failed lookup is ignored.
 */
export async function withOriginalTimestamps(
  messages: readonly Published[],
  topic: string,
  state: MetadataState,
  lookups: Lookups,
): Promise<readonly Published[]> {
  if (!hasFeature(state.settings.featureLevel, 'jobs')) return messages
  const offsets = new Map<string, Set<number>>()
  for (const message of messages)
    if (message.duplicate === true && 'offset' in message)
      offsets.set(message.partition, (offsets.get(message.partition) ?? new Set()).add(message.offset))
  const found = new Map<string, ReadonlyMap<number, number | undefined>>()
  await Promise.all(
    state.partitionsOf(topic).map(async ({ name, groupId }) => {
      if (offsets.has(name)) found.set(name, await timestampsAt(groupId, [...offsets.get(name)!], lookups))
    }),
  )
  return messages.map((message) => {
    const timestamp = 'offset' in message ? found.get(message.partition)?.get(message.offset) : undefined
    return timestamp === undefined ? message : { ...message, timestamp }
  })
}

async function timestampsAt(
  raftGroupId: GroupId,
  offsets: readonly number[],
  { client, clock }: Lookups,
): Promise<ReadonlyMap<number, number | undefined>> {
  const found = new Map<number, number | undefined>()
  const deadline = clock.monotonic() + LOOKUP_MS
  try {
    while (found.size < offsets.length && clock.monotonic() < deadline) {
      const jobs = offsets.filter((offset) => !found.has(offset)).map((offset) => ({ offset }))
      const statuses = await client.jobStatus(raftGroupId, { jobs, waitMs: 0 }, { timeoutMs: LOOKUP_MS })
      for (const { job } of statuses) found.set(job.offset, job.timestamp)
    }
  } catch (error) {
    if (!(error instanceof BrokerError)) throw error
  }
  return found
}
