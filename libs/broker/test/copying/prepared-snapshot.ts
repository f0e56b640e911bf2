import { RPC } from '@sluice/contracts'
import type { Stores } from '@sluice/persistence'
import type { SnapshotSource } from '@sluice/raft'
import { PreparedSnapshot } from '../../src/copying/partition-catch-up.js'
import { readSnapshotState } from '../../src/copying/partition-snapshot.js'
import { RangeCalls } from '../../src/copying/range-calls.js'

interface Partition {
  readonly stores: Stores
  readonly info: { readonly groupId: number }
}

/** Stages a snapshot's batches for another partition, as a catch-up does, but without the outcomes of its jobs. */
export async function prepareSnapshot(
  source: SnapshotSource,
  { from, to }: { readonly from: Partition; readonly to: Partition },
): Promise<PreparedSnapshot> {
  const state = await readSnapshotState(source)
  const { logStart, nextOffset } = state
  const sender = new RangeCalls(from.stores, () => undefined)
  let first = logStart
  for (let at = logStart; at < nextOffset;) {
    const range = { groupId: from.info.groupId, from: at, to: nextOffset }
    const request = async (): Promise<Uint8Array> => RPC.RANGE_READ.response.encode(await sender.read(range))
    const batches = await new RangeCalls(to.stores, () => ({ request })).readFrom(1, range)
    await to.stores.copied.add(to.info.groupId, batches)
    first = Math.min(first, batches[0]!.baseOffset)
    at = batches.at(-1)!.lastOffset + 1
  }
  const copied = { groupId: to.info.groupId, from: first, to: nextOffset }
  const outcomes = { kept: new Map(), stagedCount: 0 }
  return new PreparedSnapshot(source, { state, keepTo: undefined, copied, outcomes })
}
