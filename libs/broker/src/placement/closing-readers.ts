import type { MetadataState } from '@sluice/metadata'
import type { PartitionReplica } from '../replica/partition-replica.js'

/** How far a topic's consumers have read a closed partition. */
export interface ClosingReaders {
  readonly count: number
  readonly newestId: number
  /** True if there are consumers, and all have read everything. Dead ones count too, because they may return. */
  readonly haveRead: boolean
  /** The number of dead consumers with unread messages, and the id of the oldest. */
  readonly dead: { readonly count: number; readonly consumerId: number } | undefined
}

export function closingReaders(state: MetadataState, led: PartitionReplica): ClosingReaders {
  const ids = state.consumersOf(led.info.topic)
  const alive = state.aliveIds('consumer')
  let newestId = 0
  let haveRead = ids.size > 0
  let dead: { count: number; consumerId: number } | undefined
  for (const id of ids) {
    newestId = Math.max(newestId, id)
    if (led.consumers.unread(id).from >= led.nextOffset) continue
    haveRead = false
    if (alive.has(id)) continue
    dead ??= { count: 0, consumerId: id }
    dead.count++
  }
  return { count: ids.size, newestId, haveRead, dead }
}
