import { Task } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import type { DeadLetterIndex, LetterView } from './dead-letter-index.js'

/**
 * Returns the offsets of a partition's messages that a redrive could reopen.
 * @throws BrokerError if a dead-letter topic cannot be read completely
 */
export async function failedOffsets(
  letters: DeadLetterIndex,
  partition: PartitionInfo,
): Promise<readonly number[]> {
  const views: LetterView[] = []
  letters.prune()
  for (const topic of letters.topicsOf(partition)) views.push(...(await letters.update(topic)))
  const task = new Task('dead-letter index', { owner: partition.topic })
  const offsets: number[] = []
  for (const { originalOffset } of letters.lettersOf(views, partition)) {
    if (task.isDue()) await task.yield()
    offsets.push(originalOffset)
  }
  return offsets
}
