import type { ConsumerInfo, PartitionInfo } from '@sluice/metadata'
import type { ConsumerDirectory } from '../consumer-directory.js'

/** One round over partitions for messages. */
interface Round {
  readonly messages: { readonly count: number }
  readonly failure: Error | undefined
  /** Asks them in order until there is enough. */
  fetch(partitions: readonly PartitionInfo[]): Promise<void>
}

/**
 * Asks all partitions of a consumer's topic; "nothing" is said of all there are, those added a moment ago included. A
 * consumer that is paused gets nothing new.
 */
export async function fetchFromAll(
  round: Round,
  {
    directory,
    consumer: { topic, isPaused },
    inOrder,
    isOver,
  }: {
    readonly directory: Pick<ConsumerDirectory, 'partitions' | 'partitionsOfNow'>
    readonly consumer: ConsumerInfo
    readonly inOrder: (partitions: readonly PartitionInfo[]) => readonly PartitionInfo[]
    readonly isOver: () => boolean
  },
): Promise<void> {
  if (isPaused === true) return
  let partitions = directory.partitions(topic)
  await round.fetch(inOrder(partitions))
  while (round.messages.count === 0 && round.failure === undefined && !isOver()) {
    const now = await directory.partitionsOfNow(topic)
    const known = new Set(partitions.map(({ groupId }) => groupId))
    const added = now.filter(({ groupId }) => !known.has(groupId))
    if (added.length === 0) return
    partitions = now
    await round.fetch(added)
  }
}
