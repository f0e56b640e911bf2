import { isDeepStrictEqual } from 'node:util'
import { lostMessagesAdvice } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { type BatchRange, isDamage, type SearchedRange, type Stores } from '@sluice/persistence'
import type { PartitionReplica } from '../replica/partition-replica.js'
import type { DamageRepair } from './damage-repair.js'
import { intactExtentOf, readIntact } from './intact-batches.js'
import type { OtherReplicas } from './other-replicas.js'

const SEARCHES_MAX = 5
const DETAILS = { component: 'broker', outcome: 'no' } as const

export interface RepairingReadsParts {
  readonly stores: Stores
  readonly repair: DamageRepair
  readonly others: OtherReplicas
  readonly replicas: ReadonlyMap<number, PartitionReplica>
}

/** Queries on stored batches that report damage, and never return damaged bytes or pass over a missing batch. */
export interface RepairingReads {
  readonly batches: Stores['batches']
  readonly offsetAtTime: Stores['partitions']['offsetAtTime']
}

export function repairingReads(parts: RepairingReadsParts): RepairingReads {
  const { stores, repair, replicas } = parts
  return {
    batches: {
      ...stores.batches,
      read: (groupId, offset, bytesMax) => read(parts, { groupId, offset, bytesMax }),
      // The callers of these two fall back to `read`, which reports the damage. Only an outline can verify spans.
      readSpans: (groupId, batches) =>
        stores.batches
          .readSpans(groupId, batches, replicas.get(groupId)?.flushedIndex)
          .catch(onDamage(new Map<number, Uint8Array>())),
      readSmallBatches: async (groupId, offsets, bytesMax) => {
        const batches = await stores.batches
          .readSmallBatches(groupId, offsets, bytesMax, replicas.get(groupId)?.flushedIndex)
          .catch(onDamage([]))
        return batches.filter((bytes) => intactExtentOf(bytes) !== undefined)
      },
      async readArrivals(groupId, page) {
        const batches = await stores.batches.readArrivals(groupId, page)
        let next = page.from
        if (batches.length === 0 && next < page.to) repair.suspect(groupId, next)
        for (const { baseOffset, lastOffset, bytes } of batches) {
          if (baseOffset > next || (bytes !== null && intactExtentOf(bytes)?.baseOffset !== baseOffset)) {
            repair.suspect(groupId, next)
            // Joining would give the messages other offsets.
            if (bytes !== null) return batches.filter((batch) => batch.baseOffset < baseOffset)
          }
          next = lastOffset + 1
        }
        return batches
      },
      async batchAt(groupId, offset) {
        const batch = await stores.batches.batchAt(groupId, offset)
        if ((batch?.lastOffset ?? -1) < offset) repair.suspect(groupId, offset)
        return batch
      },
      searchTimestamps: (groupId, search) =>
        completeSearch(parts, groupId, async () => {
          const step = await stores.batches.searchTimestamps(groupId, search)
          const { offset, timestamp } = step.found ?? { offset: step.to, timestamp: search.timestampMin }
          return search.pick === 'first'
            ? { ...search, result: step, to: offset }
            : { ...search, result: step, to: step.to, timestampMin: timestamp }
        }),
    },
    offsetAtTime: (groupId, ms, now) =>
      completeSearch(parts, groupId, async () => {
        const offset = await stores.partitions.offsetAtTime(groupId, ms, now)
        return { result: offset, from: 0, to: offset ?? Infinity, timestampMin: ms }
      }),
  }
}

/**
 * Reads from another replica while this broker's copy is damaged, or its database has been restored from a backup.
 * @throws BrokerError MESSAGES_DAMAGED if no replica has the offset, and STORAGE_FAILED while that is not certain
 */
async function read(
  { stores, repair, others, replicas }: RepairingReadsParts,
  page: { readonly groupId: number; readonly offset: number; readonly bytesMax: number },
): Promise<readonly Uint8Array[]> {
  const { groupId, offset } = page
  try {
    const { batches } = await readIntact(stores.batches, {
      ...page,
      flushedIndex: replicas.get(groupId)?.flushedIndex,
    })
    if (batches.length > 0) return batches
  } catch (error) {
    if (!isDamage(error)) throw error
  }
  const replica = replicas.get(groupId)
  if (replica === undefined || offset < replica.logStart || offset >= replica.flushedOffset) return []
  repair.suspect(groupId, offset)
  const { name } = replica.info
  const known = repair.damageOf(groupId).find(({ from, to }) => from <= offset && offset < to)
  const offsets = known === undefined ? `offset ${offset}` : `offsets ${known.from} to ${known.to - 1}`
  if (known?.state === 'lost') throw lostMessages(replica, known)
  const fetched = await others.batches(
    { groupId, from: offset, to: replica.flushedOffset },
    replica.flushedIndex,
  )
  if (fetched.kind === 'found') return fetched.batches.map(({ bytes }) => bytes)
  const reason = fetched.kind === 'unknown' ? fetched.reason : 'no other replica has sent them'
  throw new BrokerError(
    'STORAGE_FAILED',
    `cannot read the damaged messages at ${offsets} of ${name} yet: ${reason}`,
    DETAILS,
  )
}

/**
 * Repeats a search by time until it has passed over no missing batch, and repairs those that it finds.
 * @throws BrokerError MESSAGES_DAMAGED if no replica has such a batch, and STORAGE_FAILED until it is repaired
 */
async function completeSearch<T>(
  { stores, repair, replicas }: RepairingReadsParts,
  groupId: number,
  search: () => Promise<SearchedRange & { readonly result: T }>,
): Promise<T> {
  // A repair may close the replica and empty its tables between two attempts.
  const searchedReplica = replicas.get(groupId)
  for (let attempt = 1; attempt <= SEARCHES_MAX; attempt++) {
    const flushed = searchedReplica && { from: searchedReplica.logStart, to: searchedReplica.flushedOffset }
    const { result, ...searched } = await search()
    const offset = await stores.batches.gapInSearch(groupId, { ...searched, flushed })
    if (offset === undefined) {
      // A repair may have filled a gap before the check, or a salvage opened one after it.
      if (isDeepStrictEqual((await search()).result, result)) return result
      continue
    }
    repair.suspect(groupId, offset)
    await repair.run()
    const known = repair.damageOf(groupId).find(({ from, to }) => from <= offset && offset < to)
    const replica = replicas.get(groupId)
    if (known?.state === 'lost' && replica !== undefined) throw lostMessages(replica, known)
    if (known !== undefined) break
  }
  throw new BrokerError(
    'STORAGE_FAILED',
    'cannot search by time until the damaged messages are repaired; retry',
    DETAILS,
  )
}

function onDamage<T>(fallback: T): (error: unknown) => T {
  return (error) => {
    if (!isDamage(error)) throw error
    return fallback
  }
}

function lostMessages({ info }: PartitionReplica, { from, to }: BatchRange): BrokerError {
  return new BrokerError(
    'MESSAGES_DAMAGED',
    `the messages at offsets ${from} to ${to - 1} of ${info.name} are damaged, and no replica has an intact copy. ${lostMessagesAdvice(info.topic)}`,
    DETAILS,
  )
}
