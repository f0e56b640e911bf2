import { baseOffsetOfBatch, FIRST_ENTRY_TIME_AT, readSpans } from '@sluice/domain'
import { BATCHES_MAX, checkReadArguments } from '../../batches/batch-reader.js'
import { storedPartsFrom } from '../../batches/joined-batches.js'
import { SearchCheck } from '../../batches/search-gaps.js'
import { SPARSE_PAGE } from '../../batches/sparse-batches.js'
import type { Stores } from '../../stores.js'
import { batchAt, batchesOf, overlapping, sizeOf } from './batch-lists.js'
import type { MemoryTables, PartitionRows } from './memory-tables.js'
import { searchTimestamps } from './time-searches.js'
import type { Transact } from './transaction.js'

export function memoryBatches(transact: Transact): Stores['batches'] {
  return {
    read: (groupId, fromOffset, bytesMax, flushedIndex = 0) =>
      transact(({ tables }) => {
        checkReadArguments(groupId, fromOffset, bytesMax, flushedIndex)
        const state = tables.partitions.get(groupId)?.state
        if ((state?.applied_index ?? 0) < flushedIndex) return []
        const from = Math.max(fromOffset, state?.log_start ?? 0)
        const page = overlapping(batchesOf(tables, groupId), {
          from,
          bytesMax,
          countMax: BATCHES_MAX,
        }).filter(
          ({ baseOffset, bytes }) =>
            baseOffset > from || Buffer.from(bytes.subarray(0, 8)).readBigInt64BE() === BigInt(baseOffset),
        )
        // The batches share a buffer of their own, which the caller may free.
        const buffer = Buffer.allocUnsafeSlow(sizeOf(page))
        let at = 0
        return page.map(({ bytes }) => {
          buffer.set(bytes, at)
          return buffer.subarray(at, (at += bytes.length))
        })
      }),

    readSpans: (groupId, batches, flushedIndex = 0) =>
      transact(({ tables }) => {
        const found = new Map<number, Uint8Array>()
        if ((tables.partitions.get(groupId)?.state.applied_index ?? 0) < flushedIndex) return found
        for (const spans of batches) {
          const row = batchAt(batchesOf(tables, groupId), spans.baseOffset)
          if (row?.baseOffset === spans.baseOffset) found.set(row.baseOffset, readSpans(row.bytes, spans))
        }
        return found
      }),

    readSmallBatches: (groupId, offsets, bytesMax, flushedIndex = 0) =>
      transact(({ tables }) => {
        if ((tables.partitions.get(groupId)?.state.applied_index ?? 0) < flushedIndex) return []
        const found = new Set<Uint8Array>()
        for (const offset of offsets) {
          const row = batchAt(batchesOf(tables, groupId), offset)
          if (row === undefined || row.lastOffset < offset || row.bytes.length > bytesMax) continue
          if (baseOffsetOfBatch(row.bytes) === row.baseOffset) found.add(row.bytes)
        }
        return Array.from(found, (bytes) => Buffer.from(bytes))
      }),

    extent: (groupId) =>
      transact(({ tables }) => {
        const state = tables.partitions.get(groupId)?.state
        if (state === undefined) return undefined
        const { log_start: logStart, next_offset: nextOffset, end_bytes: endBytes } = state
        return { logStart, nextOffset, endBytes, isCompacted: state.compacted }
      }),

    batchAt: (groupId, offset) =>
      transact(({ tables }) => {
        const batch = batchAt(batchesOf(tables, groupId), offset)
        return (
          batch && { baseOffset: batch.baseOffset, lastOffset: batch.lastOffset, endBytes: batch.endBytes }
        )
      }),

    readArrivals: (groupId, { from, to, count, bytesMax = 0 }) =>
      transact(({ tables }) =>
        overlapping(batchesOf(tables, groupId), { from, to, countMax: count }).map((batch) => ({
          baseOffset: batch.baseOffset,
          lastOffset: batch.lastOffset,
          isJoined: batch.isJoined,
          bytes: batch.bytes.length <= bytesMax ? Buffer.from(batch.bytes) : null,
          arrivedAt: batch.runs?.readDoubleLE(FIRST_ENTRY_TIME_AT) ?? batch.maxTimestamp,
        })),
      ),

    sparseBatches: (groupId, { from, to }) =>
      transact(({ tables }) => {
        const page = overlapping(batchesOf(tables, groupId), { from, to, countMax: SPARSE_PAGE.batchesMax })
        if ((page[0]?.baseOffset ?? Infinity) > from) return { batches: [], to: from }
        const batches = page.flatMap(({ baseOffset, lastOffset, offsetDeltas }) =>
          offsetDeltas ? { baseOffset, lastOffset, offsetDeltas: [...offsetDeltas] } : [],
        )
        return { batches, to: page.at(-1)!.lastOffset + 1 }
      }),

    timestampsAt: (groupId, offsets) =>
      transact(({ tables }) => {
        const found = new Map<number, number | null>()
        for (const offset of offsets) {
          const row = batchAt(batchesOf(tables, groupId), offset)
          if (row === undefined || row.lastOffset < offset || row.maxTimestamp === 0) continue
          const place = offset - row.baseOffset
          const delta = row.timestampDeltas[row.offsetDeltas?.indexOf(place) ?? place]
          found.set(offset, delta === undefined ? null : row.baseTimestamp + delta)
        }
        return found
      }),

    joinedPartsFrom: (groupId, offset) =>
      transact(({ tables }) => {
        const batch = batchAt(batchesOf(tables, groupId), offset)
        return batch?.isJoined === true ? storedPartsFrom(batch, offset) : []
      }),

    startByContent: (groupId, { bytes = Infinity, messages = Infinity }) =>
      transact(({ tables }) => {
        const first = batchesOf(tables, groupId).findLast((batch) => {
          bytes -= batch.bytes.length
          messages -= batch.timestampDeltas.length
          return bytes <= 0 || messages <= 0
        })
        return first?.baseOffset ?? 0
      }),

    searchTimestamps: (groupId, search) =>
      transact(({ tables }) => searchTimestamps(batchesOf(tables, groupId), search)),

    gapInSearch: (groupId, range) =>
      transact(({ tables }) => {
        const check = new SearchCheck(range, tables.partitions.get(groupId)?.state)
        while (check.unchecked !== undefined) {
          const batch = batchAt(batchesOf(tables, groupId), check.unchecked)
          if (batch === undefined || !check.addOlder(batch)) break
        }
        return check.gap
      }),

    // These tables have no indexes or ranges that could hide a batch.
    recoverHidden: () => transact(() => false),

    retainedBytes: () =>
      transact(
        ({ tables }) =>
          new Map(Array.from(tables.partitions, ([groupId, rows]) => [groupId, retainedBytes(tables, rows)])),
      ),

    compactedBytes: () =>
      transact(({ tables }) => {
        const sizes = new Map<number, number>()
        for (const [groupId, { state }] of tables.partitions) {
          const batches = state.compacted
            ? overlapping(batchesOf(tables, groupId), { from: state.log_start })
            : []
          if (batches.length > 0) sizes.set(groupId, sizeOf(batches))
        }
        return sizes
      }),

    readJoinedTo: (groupId) => transact(({ tables }) => tables.partitions.get(groupId)?.state.joined_to ?? 0),

    advanceJoinedTo: (groupId, offset) =>
      transact((transaction) => {
        const state = transaction.tables.partitions.get(groupId)?.state
        if (state !== undefined && state.joined_to < offset) transaction.update(state, { joined_to: offset })
      }),
  }
}

function retainedBytes(tables: MemoryTables, { state }: PartitionRows): number {
  if (state.log_start >= state.next_offset) return 0
  const first =
    state.log_start === 0 ? undefined : batchAt(batchesOf(tables, state.group_id), state.log_start)
  return state.end_bytes - (first === undefined ? 0 : first.endBytes - first.bytes.length)
}
