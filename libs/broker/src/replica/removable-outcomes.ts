import { endedWithin } from '@sluice/foundation'
import { FINAL_STATES, type OffsetRange, PAGE_OFFSETS, pageStartOf } from '@sluice/partition'
import { isDamage, OFFSETS_END } from '@sluice/persistence'
import type { PartitionReplica } from './partition-replica.js'

/** Retries and seeks must work during a database outage, and with any number of outcomes. */
const CHECK_MS_MAX = 1000
const READ_BYTES = 1024 * 1024

/**
 * Reads the stored outcomes that a retry or a seek will remove, because a flush cannot remove damaged ones, and would stall.
 * Returns no promise if there are none.
 * @throws damage
 */
export function checkRemovable(
  replica: PartitionReplica,
  consumerId: number,
  ranges: readonly OffsetRange[],
): Promise<void> | undefined {
  const log = replica.consumers.leases(consumerId).outcomeLog
  const stored = ranges.filter(([from, to]) => log?.mayHave(from, to, FINAL_STATES))
  return stored.length === 0 ? undefined : readRanges(replica, consumerId, stored)
}

/** Returns the pages with any of these jobs. Consecutive pages share a range. */
export function pagesAround(jobs: readonly { readonly offset: number }[]): readonly OffsetRange[] {
  const ranges: [number, number][] = []
  for (const from of new Set(jobs.map(({ offset }) => pageStartOf(offset)))) {
    const last = ranges.at(-1)
    if (last?.[1] === from) last[1] += PAGE_OFFSETS
    else ranges.push([from, from + PAGE_OFFSETS])
  }
  return ranges
}

async function readRanges(
  { info, outcomeMemory }: PartitionReplica,
  consumerId: number,
  ranges: readonly OffsetRange[],
): Promise<void> {
  const query = { groupId: info.groupId, consumerId, states: FINAL_STATES, bytesMax: READ_BYTES }
  const ended = new AbortController()
  const readAll = async (): Promise<void> => {
    for (const [start, to] of ranges)
      for (let from = start; from < Math.min(to, OFFSETS_END) && !ended.signal.aborted;)
        from = (await outcomeMemory.store.read({ ...query, from, to })).to
  }
  const reading = readAll().catch((error: unknown) => {
    if (isDamage(error)) throw error
  })
  await Promise.race([reading, endedWithin([reading], CHECK_MS_MAX)])
  ended.abort()
}
