import { Readable } from 'node:stream'
import { expect } from '@jest/globals'
import { decodeRecords, toJoinable, readBatchHeader, timeOfBatchBytes } from '@sluice/domain'
import type { Random } from '@sluice/foundation'
import { runAtOnce } from '@sluice/foundation/testing'
import {
  BatchCompactor,
  BatchJoiner,
  batchOf,
  encodeCompacted,
  encodeTrim,
  NewestOfKeys,
  PartitionState,
  type StoredBatch,
  ticketsIn,
} from '@sluice/partition'
import {
  type BatchRange,
  type LoadBatches,
  retentionStart,
  StaleDeltaError,
  type Stores,
} from '@sluice/persistence'
import { pick, randomEntries, timeAt } from './random-entries.js'

/** Uses the stores as a broker does for one partition, with the deltas of a real `PartitionState`. */
export class RandomPartition {
  readonly #stores: Stores
  readonly #random: Random
  readonly #groupId: number
  readonly #log = new Map<number, Uint8Array>()
  #state = new PartitionState()

  constructor(stores: Stores, random: Random, groupId: number) {
    this.#stores = stores
    this.#random = random
    this.#groupId = groupId
  }

  async step(): Promise<void> {
    const random = this.#random
    for (let left = random.below(25); left > 0 || this.#state.nextOffset === this.#state.logStart; left--)
      for (const entry of randomEntries(random, this.#state)) this.#apply(entry)
    if (random.below(5) === 0)
      this.#state.skip(this.#state.appliedIndex + 1, 1, Uint8Array.of(random.below(256)))
    if (random.below(5) === 0) this.#state.dedupKeys.expire(timeAt(this.#state.nextOffset))
    await this.#flush()
    const rewrite = (): Promise<void> => (this.#groupId % 2 === 0 ? this.#compact() : this.#join())
    if (random.below(15) === 0) await this.#remove()
    else await pick(random, [rewrite, () => this.#trim(), () => this.#repair(), () => this.#restore()])()
    await this.#flush()
    this.#state.checkConsistency()
    await this.#readBatches()
    await this.#readState()
    await this.#expireTickets()
  }

  #apply(entry: Uint8Array): void {
    const index = this.#state.appliedIndex + 1
    this.#log.set(index, entry)
    this.#state.apply(index, 1, entry)
  }

  async #flush(): Promise<void> {
    const { partitions } = this.#stores
    const delta = this.#state.drain({ groupId: this.#groupId, topic: 'orders', number: this.#groupId })
    if (delta === undefined) return
    const load: LoadBatches = (_groupId, batches) =>
      Promise.resolve(batches.map((batch) => ({ ...batch, bytes: batchOf(this.#log.get(batch.index)!) })))
    await partitions.flush([delta], load)
    if (this.#random.below(5) > 0) return
    await partitions.flush([delta], load)
    const overlapping = { ...delta, appliedIndex: delta.appliedIndex + 1 }
    await expect(partitions.flush([overlapping], load)).rejects.toThrow(StaleDeltaError)
  }

  async #trim(): Promise<void> {
    const random = this.#random
    const limits = pick(random, [
      { messages: 1 + random.below(40) },
      { bytes: 1 + random.below(5000) },
      { oldestTimestamp: timeAt(this.#offset()) },
    ])
    const start = await retentionStart(this.#stores.batches, this.#groupId, limits)
    this.#apply(encodeTrim(Math.min(pick(random, [start, this.#offset()]), this.#state.stableOffset)))
  }

  async #compact(): Promise<void> {
    const batches = await this.#batchesFrom(this.#offset())
    const newest = new NewestOfKeys(100)
    for (const { key, offset } of batches.flatMap(({ bytes }) => decodeRecords(bytes)))
      if (key !== null) newest.add(key, offset)
    const compactor = new BatchCompactor(newest)
    this.#replace([
      ...batches.slice(0, -1).map(({ bytes }) => runAtOnce(compactor.add(bytes))),
      compactor.finish(),
    ])
  }

  async #join(): Promise<void> {
    const joiner = new BatchJoiner()
    const joined = (await this.#batchesFrom(this.#state.logStart)).slice(0, -1).map(({ bytes }) => {
      const joinable = toJoinable(bytes)
      return joinable === undefined ? joiner.finish() : joiner.add(joinable)
    })
    this.#replace([...joined, joiner.finish()])
    await this.#stores.batches.advanceJoinedTo(this.#groupId, this.#offset())
  }

  #replace(batches: readonly (Uint8Array | undefined)[]): void {
    for (const bytes of batches) if (bytes !== undefined) this.#apply(encodeCompacted(bytes))
  }

  async #repair(): Promise<void> {
    const { ranges } = this.#stores
    const batches = (await this.#batchesFrom(this.#offset())).slice(0, 1 + this.#random.below(5))
    if (batches.length === 0) return
    const range = this.#rangeOf(batches)
    const { digest } = (await ranges.digest(range))!
    await expect(ranges.replace(range, { batches: batches.slice(1), digest })).rejects.toThrow('digest')
    await ranges.replace(range, { batches, digest })
  }

  /** Restores the partition from its own snapshot, sometimes after an interrupted attempt. */
  async #restore(): Promise<void> {
    const { partitions, snapshots, copied, rewrites } = this.#stores
    const groupId = this.#groupId
    const state = (await partitions.load(groupId))!
    const all = await this.#batchesFrom(state.logStart)
    const missing = all.slice(pick(this.#random, [0, this.#random.below(all.length)]))
    const range = this.#rangeOf(missing)
    const keepTo = missing.length === all.length ? undefined : range.from
    const partition = { groupId, topic: 'orders', number: groupId, state, configuration: Uint8Array.of(1) }
    await copied.add(groupId, all)
    await copied.keepOnly(range)
    await copied.batchAt(groupId, this.#offset())
    await copied.digest(groupId, range.from)
    let batches = copied.read(range)
    if (this.#random.below(2) === 0) {
      const chunks = [missing.slice(0, 1), missing.slice(1, 2), missing.slice(2)].filter(
        ({ length }) => length > 0,
      )
      await expect(snapshots.restore(partition, { keepTo, batches: interrupted(chunks) })).rejects.toThrow(
        'interrupted',
      )
      await partitions.load(groupId)
      await copied.removeStored()
      await copied.batchAt(groupId, this.#offset())
      batches = Readable.from(chunks)
    }
    await snapshots.restore(partition, { keepTo, batches })
    const resident = (await partitions.loadAll([groupId])).get(groupId)!
    await rewrites.dropUnreadable(groupId, [])
    await (this.#random.below(2) === 0
      ? rewrites.repair(groupId, resident)
      : rewrites.accept({ ...partition, state: resident, outcomes: [] }))
    await rewrites.reposition(groupId, { appliedIndex: Number.MAX_SAFE_INTEGER, nextOffset: 0 })
    await rewrites.remains(groupId, 0)
    const consumerIds = resident.cursors.map(({ consumerId }) => consumerId)
    await rewrites.jobRows(groupId, consumerIds, [])
    await rewrites.isDiscarded(groupId)
    await partitions.check(groupId)
    this.#state = new PartitionState(await partitions.load(groupId))
  }

  async #remove(): Promise<void> {
    const { partitions, removals, leftovers } = this.#stores
    const random = this.#random
    const groupId = this.#groupId
    await (random.below(2) === 0 ? removals.remove([groupId]) : partitions.drop(groupId, random.below(9)))
    await this.#readBatches()
    await (random.below(2) === 0
      ? leftovers.deleteOf([groupId])
      : leftovers.delete(new AbortController().signal))
    if (random.below(2) === 0) await removals.forget([groupId])
    await removals.removed()
    await removals.stored()
    await partitions.dropped()
    this.#state = new PartitionState()
  }

  async #readBatches(): Promise<void> {
    const { partitions, batches, ranges } = this.#stores
    const random = this.#random
    const groupId = this.#groupId
    const from = this.#offset()
    const to = from + 1 + random.below(30)
    const time = pick(random, [0, timeAt(from), timeAt(this.#offset()) + 500])
    await batches.read(groupId, random.below(to), random.below(2000))
    const batch = await batches.batchAt(groupId, from)
    if (batch !== undefined && from <= batch.lastOffset)
      await batches.readSpans(groupId, [{ baseOffset: batch.baseOffset, starts: [0, 70], lengths: [61, 9] }])
    await batches.readSmallBatches(groupId, [from, from + 1, from + 5], 100 * (to - from))
    await batches.readArrivals(groupId, { from, to, count: 1 + random.below(8), bytesMax: random.below(400) })
    await batches.sparseBatches(groupId, { from, to })
    await batches.joinedPartsFrom(groupId, from)
    await batches.timestampsAt(groupId, [from, from + 1, from + 5])
    await batches.startByContent(groupId, { messages: to - from, bytes: 1 + random.below(5000) })
    await batches.searchTimestamps(groupId, {
      from,
      to,
      timestampMin: time,
      pick: pick(random, ['first', 'highest'] as const),
      erased: [from + random.below(3)],
    })
    await batches.gapInSearch(groupId, { from, to, timestampMin: time })
    await batches.recoverHidden(groupId, from, false)
    await partitions.offsetAtTime(groupId, time, timeAt(this.#state.nextOffset))
    await ranges.batchAt(groupId, from)
    await ranges.digest({ groupId, from, to: await ranges.endOf({ groupId, from, to }) })
  }

  async #readState(): Promise<void> {
    const { partitions, batches } = this.#stores
    await partitions.loadAll([this.#groupId, this.#groupId + 1])
    await partitions.loadCopies([this.#groupId, this.#groupId + 1])
    await partitions.dedupEntries(this.#groupId)
    await partitions.appliedIndexes()
    await partitions.checkStateRows([this.#groupId])
    await partitions.newestTimestamps()
    await batches.extent(this.#groupId)
    await batches.retainedBytes()
    await batches.compactedBytes()
    await batches.readJoinedTo(this.#groupId)
  }

  async #expireTickets(): Promise<void> {
    const { tickets } = this.#stores
    const now = timeAt(this.#state.nextOffset)
    const hasOutcome = (offset: number): boolean => offset % 3 === 0
    const expiry = { now, unfinishedFrom: 2 ** 29, before: now - 1, countMax: 3, hasOutcome }
    const hashes = (await tickets.pages(this.#groupId, 2 ** 30)).flatMap(ticketsIn).map(({ hash }) => hash)
    await tickets.expire(this.#groupId, expiry, new AbortController().signal)
    await tickets.find(this.#groupId, hashes)
    await tickets.holders()
  }

  /** Returns a retained offset, or the end offset. */
  #offset(): number {
    const { logStart, nextOffset } = this.#state
    return logStart + this.#random.below(nextOffset - logStart + 1)
  }

  async #batchesFrom(fromOffset: number): Promise<readonly StoredBatch[]> {
    const rows = await this.#stores.snapshots.read({
      groupId: this.#groupId,
      fromOffset,
      nextOffset: this.#state.nextOffset,
    })
    return rows.map((row) => {
      const header = readBatchHeader(row.bytes)
      return { ...row, baseOffset: header.baseOffset, maxTimestamp: timeOfBatchBytes(header, row.bytes) }
    })
  }

  #rangeOf(batches: readonly StoredBatch[]): BatchRange {
    return { groupId: this.#groupId, from: batches[0]!.baseOffset, to: batches.at(-1)!.lastOffset + 1 }
  }
}

async function* interrupted<T>(chunks: readonly T[]): AsyncIterable<T> {
  yield* chunks
  await Promise.reject(new Error('the copy was interrupted'))
}
