import type { ConsumerInfo, SharedRetentionKey, TopicInfo } from '../../entities/entities.js'
import type { Change } from '../outcome.js'
import type { ClusterTables } from '../tables.js'
import { withDerivedPeriod } from './effective-retention.js'

/** Collects one command's changes to retentions, and then derives each affected period once. */
export class RetentionEdit {
  readonly #tables: ClusterTables
  readonly #topicNames = new Set<string>()
  readonly #consumers = new Map<number, ConsumerInfo>()
  readonly #affected = { retentionAckedMs: new Set<string>(), retentionMs: new Set<string>() }

  constructor(tables: ClusterTables) {
    this.#tables = tables
  }

  putConsumer(consumer: ConsumerInfo): void {
    this.#tables.consumers.put(consumer)
    this.#consumers.set(consumer.id, consumer)
  }

  /** Changes a topic if it exists, and marks its retention as affected. */
  changeTopic(name: string, key: SharedRetentionKey, change: (topic: TopicInfo) => TopicInfo): void {
    this.affect(name, key)
    this.#put(name, change)
  }

  /** Marks a topic's retention to be derived again. The topic need not exist. */
  affect(name: string, key: SharedRetentionKey): void {
    this.#affected[key].add(name)
  }

  /** Adds to the protection of the dead letters whose consumers have been deleted. */
  protectOrphans(
    name: string,
    added: { readonly retentionMs?: number; readonly isUnlimited?: boolean },
  ): void {
    this.changeTopic(name, 'retentionMs', (topic) => {
      const known = topic.orphanedLetters ?? {}
      const orphanedLetters = {
        ...known,
        ...((added.retentionMs ?? 0) > (known.retentionMs ?? 0) && { retentionMs: added.retentionMs! }),
        ...(added.isUnlimited === true && { isUnlimited: true as const }),
      }
      const isSame =
        orphanedLetters.retentionMs === known.retentionMs && orphanedLetters.isUnlimited === known.isUnlimited
      return isSame ? topic : { ...topic, orphanedLetters }
    })
  }

  finish(): Change {
    const { consumers, topics } = this.#tables
    // Finished messages come first, because their period can remove a default `retentionMs`.
    for (const key of ['retentionAckedMs', 'retentionMs'] as const)
      for (const name of this.#affected[key])
        this.#put(name, (topic) => withDerivedPeriod(consumers, topic, key))
    return {
      topics: Array.from(this.#topicNames, (name) => topics.get(name)!),
      consumers: [...this.#consumers.values()],
    }
  }

  #put(name: string, change: (topic: TopicInfo) => TopicInfo): void {
    const topic = this.#tables.topics.get(name)
    const changed = topic && change(topic)
    if (changed === undefined || changed === topic) return
    this.#tables.topics.set(name, changed)
    this.#topicNames.add(name)
  }
}
