import { BrokerError } from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'
import type { DeadLetterIndex, LetterView } from '../dead-letters/dead-letter-index.js'

/** The outcome of indexing the dead letters of some partitions in one round of retention. */
export class IndexedLetters {
  readonly #letters: DeadLetterIndex
  /** By the Raft group id of the dead-letter partition. */
  readonly #views = new Map<number, LetterView | BrokerError>()

  private constructor(letters: DeadLetterIndex) {
    this.#letters = letters
  }

  static async read(
    letters: DeadLetterIndex,
    sources: readonly PartitionInfo[],
    signal: AbortSignal,
  ): Promise<IndexedLetters> {
    const indexed = new IndexedLetters(letters)
    // Otherwise a backlog of expired jobs that exceeds the index would stop all deletion, and fill the disk.
    const mayOmitExpired = true
    for (const topic of new Set(sources.flatMap((source) => letters.topicsOf(source)))) {
      signal.throwIfAborted()
      const views = await letters.update(topic, signal, mayOmitExpired).catch(asBrokerError)
      for (const [i, { groupId }] of topic.partitions.entries())
        indexed.#views.set(groupId, views instanceof BrokerError ? views : views[i]!)
    }
    return indexed
  }

  /** Returns no views if a partition could not be read, or has been added since. `failure` gives the reason for the former. */
  of(source: PartitionInfo): {
    readonly views?: readonly LetterView[]
    readonly failure?: string | undefined
  } {
    const views: LetterView[] = []
    for (const { groupId } of this.#letters.topicsOf(source).flatMap((topic) => topic.partitions)) {
      const view = this.#views.get(groupId)
      if (view === undefined || view instanceof BrokerError) return { failure: view?.message }
      views.push(view)
    }
    return { views }
  }
}

export function asBrokerError(error: unknown): BrokerError {
  if (error instanceof BrokerError) return error
  throw error
}
