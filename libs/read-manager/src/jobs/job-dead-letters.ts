import { BrokerError } from '@sluice/domain'
import type { ConsumerInfo } from '@sluice/metadata'
import { DeadLetterLog } from '../redrive/dead-letter-log.js'
import type { RedriveParts } from '../redrive/redrive-parts.js'
import type { StoredJob } from './job-directory.js'

const SCAN_MS = 5000
const SCANNED_AT_ONCE = 10_000

/**
 * Finds the dead letters of a job at a feature level without `storedFailures`, and returns a function to remove each. A seek
 * can cause several.
 * @throws BrokerError INVALID_REQUEST if there are too many to search, or one cannot be removed
 */
export async function findDeadLetters(
  parts: RedriveParts,
  consumer: ConsumerInfo,
  { partition: { number }, position }: StoredJob,
): Promise<readonly (() => Promise<void>)[]> {
  const { deadLetterTopic } = consumer.leases!
  const partitions = await parts.directory.freshPartitions(deadLetterTopic)
  const deadline = parts.clock.monotonic() + SCAN_MS
  const removals: (() => Promise<void>)[] = []
  // The scan begins at the partition that corresponds to the job's, which has its dead letters unless the dead-letter topic
  // has grown.
  for (let i = 0; i < partitions.length; i++) {
    const log = await DeadLetterLog.open(parts, partitions[(number - 1 + i) % partitions.length]!)
    for (let offset = log.from; offset < log.to;) {
      if (parts.clock.monotonic() > deadline) {
        if (removals.length > 0) break
        throw new BrokerError(
          'INVALID_REQUEST',
          `${deadLetterTopic} has too many messages to find the job's dead letter. Redrive it by its offset.`,
          { field: 'job_id' },
        )
      }
      const { letters, next } = await log.read(offset, SCANNED_AT_ONCE)
      for (const { origin, record } of letters)
        if (
          origin?.consumerId === consumer.id &&
          origin.number === number &&
          origin.offset === position.offset
        )
          removals.push(...(await removalOf(log, record.offset)))
      offset = next
    }
    if (removals.length > 0) break
  }
  return removals
}

/** Returns the function that removes a dead letter, or nothing if a concurrent retry has already removed it. */
async function removalOf(log: DeadLetterLog, offset: number): Promise<readonly (() => Promise<void>)[]> {
  try {
    return [(await log.find(offset)).remove]
  } catch (error) {
    if (error instanceof BrokerError && error.code === 'OFFSET_OUT_OF_RANGE') return []
    throw error
  }
}
