import { decodeRecords, readBatchHeader } from '@sluice/domain'
import type { MemoryDatabase } from '@sluice/persistence/testing'
import type { StoredMessage } from '../../../workload/history.js'
import type { ChaosDatabases, OffsetRanges } from '../chaos-cluster.js'

export class SimulatedDatabases implements ChaosDatabases {
  readonly #of: (brokerId: number) => MemoryDatabase
  readonly #backups = new Map<number, ReturnType<MemoryDatabase['snapshot']>>()
  /** The number of faults that keep each database down. */
  readonly #outages = new Map<number, number>()

  constructor(databaseOf: (brokerId: number) => MemoryDatabase) {
    this.#of = databaseOf
  }

  startOne(brokerId: number): Promise<void> {
    return this.#addOutages(brokerId, -1)
  }

  stopOne(brokerId: number): Promise<void> {
    return this.#addOutages(brokerId, 1)
  }

  killOne(brokerId: number): Promise<void> {
    this.#of(brokerId).crash()
    return this.stopOne(brokerId)
  }

  emptyOne(brokerId: number): Promise<void> {
    this.#of(brokerId).empty()
    return Promise.resolve()
  }

  backUp(brokerId: number): Promise<void> {
    this.#backups.set(brokerId, this.#of(brokerId).snapshot())
    return Promise.resolve()
  }

  restore(brokerId: number): Promise<void> {
    this.#of(brokerId).restore(this.#backups.get(brokerId)!)
    return Promise.resolve()
  }

  async holdUp(brokerId: number): Promise<() => Promise<void>> {
    await this.stopOne(brokerId)
    return () => this.startOne(brokerId)
  }

  ranges(brokerId: number): Promise<OffsetRanges> {
    const ranges = new Map<string, { start: number; stable: number; end: number }>()
    for (const { topic, number, logStart, stableOffset, nextOffset } of this.#of(brokerId).partitions())
      ranges.set(`${topic}.${number}`, { start: logStart, stable: stableOffset, end: nextOffset })
    return Promise.resolve(ranges)
  }

  messages(brokerId: number, omittedTopics: readonly string[]): ReturnType<ChaosDatabases['messages']> {
    const messages = new Map<string, readonly StoredMessage[]>()
    const decoder = new TextDecoder()
    for (const { topic, number, logStart, stableOffset, aborted, batches } of this.#of(
      brokerId,
    ).partitions()) {
      if (omittedTopics.includes(topic)) continue
      const records = batches
        .filter((batch) => {
          const { producerId, baseOffset } = readBatchHeader(batch)
          return !aborted.some(
            (range) =>
              range.producerId === producerId &&
              range.firstOffset <= baseOffset &&
              baseOffset <= range.lastOffset,
          )
        })
        .flatMap((batch) => decodeRecords(batch))
        .filter(({ offset }) => offset >= logStart && offset < stableOffset)
      messages.set(
        `${topic}.${number}`,
        records.map(({ offset, value }) => ({ offset, value: decoder.decode(value ?? undefined) })),
      )
    }
    return Promise.resolve(messages)
  }

  metadata(brokerId: number): ReturnType<ChaosDatabases['metadata']> {
    return Promise.resolve(this.#of(brokerId).metadataRows())
  }

  #addOutages(brokerId: number, change: number): Promise<void> {
    const count = (this.#outages.get(brokerId) ?? 0) + change
    this.#outages.set(brokerId, count)
    this.#of(brokerId).isDown = count > 0
    return Promise.resolve()
  }
}
