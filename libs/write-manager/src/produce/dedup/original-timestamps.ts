import type { JobReport, ProduceRequest } from '@sluice/contracts'
import { BrokerError, type GroupId, withOutcome } from '@sluice/domain'
import type { MetadataState } from '@sluice/metadata'
import type { Published } from '../published.js'
import type { Lookups } from './key-lookup.js'

/**
 * Gives duplicates the timestamps of their originals, which are part of their job ids. A partition remembers only when it
 * first saw an id, and the producer may have set another timestamp.
 * @throws BrokerError with outcome `unknown` if a lookup fails or an original is lost, because the request's other messages are stored by now
 */
export async function withOriginalTimestamps(
  messages: readonly Published[],
  { topic, source }: ProduceRequest,
  state: MetadataState,
  lookups: Lookups,
): Promise<readonly Published[]> {
  const offsets = new Map<string, Set<number>>()
  for (const message of messages)
    if (message.duplicate === true && 'offset' in message)
      offsets.set(message.partition, (offsets.get(message.partition) ?? new Set()).add(message.offset))
  const found = new Map<string, ReadonlyMap<number, JobReport>>()
  await Promise.all(
    state.partitionsOf(topic).map(async ({ name, groupId }) => {
      if (offsets.has(name)) found.set(name, await originalsAt(groupId, [...offsets.get(name)!], lookups))
    }),
  )
  return messages.map((message) => {
    if (!('offset' in message)) return message
    const { timestamp, isLost } = found.get(message.partition)?.get(message.offset) ?? {}
    // A source keeps its position, so its retry would never succeed.
    if (isLost === true && source === undefined)
      throw new BrokerError(
        'STORAGE_FAILED',
        `a message was not stored, because it duplicates the lost offset ${message.offset} of ${message.partition}; retry to store it`,
        { outcome: 'unknown' },
      )
    return timestamp === undefined ? message : { ...message, timestamp }
  })
}

async function originalsAt(
  raftGroupId: GroupId,
  offsets: readonly number[],
  { client, clock, timeoutMs }: Lookups,
): Promise<ReadonlyMap<number, JobReport>> {
  const found = new Map<number, JobReport>()
  const deadline = clock.monotonic() + timeoutMs
  try {
    while (found.size < offsets.length) {
      const leftMs = Math.ceil(deadline - clock.monotonic())
      if (leftMs <= 0) throw new BrokerError('TIMEOUT', `the lookup took more than ${timeoutMs} ms`)
      const jobs = offsets.filter((offset) => !found.has(offset)).map((offset) => ({ offset }))
      const statuses = await client.jobStatus(
        raftGroupId,
        { jobs, waitMs: 0, findsOriginals: true },
        { timeoutMs: leftMs },
      )
      for (const { job } of statuses) found.set(job.offset, job)
    }
  } catch (error) {
    throw withOutcome(
      error,
      'unknown',
      'the messages are stored, but the original of a duplicate cannot be read: ',
    )
  }
  return found
}
