import type { BrokerStats, PartitionStats, StatsRevision } from '@sluice/contracts'
import { randomId } from '@sluice/foundation'

interface Entry {
  readonly stats: PartitionStats
  readonly json: string
  readonly changedAt: number
}

/**
 * Numbers the lists of partitions that a broker reports, so that each read manager receives only the changes since its
 * last sample. Otherwise a broker's idle traffic would be the product of its partitions and the read managers.
 */
export class PartitionRevisions {
  readonly #run = randomId()
  #count = 0
  /** The latest revision that dropped a partition, which a delta cannot express. */
  #droppedAt = 0
  #partitions: readonly PartitionStats[] = []
  #entries = new Map<number, Entry>()

  report(
    partitions: readonly PartitionStats[],
    since: StatsRevision | undefined,
  ): Pick<BrokerStats, 'partitions' | 'revision' | 'isDelta'> {
    // Read managers sample at the same time, and usually share one scan.
    if (partitions !== this.#partitions) this.#record(partitions)
    const revision = { run: this.#run, count: this.#count }
    if (since?.run !== this.#run || since.count < this.#droppedAt || since.count > this.#count)
      return { partitions, revision }
    const changed: PartitionStats[] = []
    for (const { stats, changedAt } of this.#entries.values())
      if (changedAt > since.count) changed.push(stats)
    return { partitions: changed, revision, isDelta: true }
  }

  #record(partitions: readonly PartitionStats[]): void {
    const count = ++this.#count
    const entries = new Map<number, Entry>()
    let keptCount = 0
    for (const stats of partitions) {
      const json = JSON.stringify(stats)
      const known = this.#entries.get(stats.groupId)
      if (known !== undefined) keptCount++
      entries.set(stats.groupId, known?.json === json ? known : { stats, json, changedAt: count })
    }
    if (keptCount < this.#entries.size) this.#droppedAt = count
    this.#entries = entries
    this.#partitions = partitions
  }
}
