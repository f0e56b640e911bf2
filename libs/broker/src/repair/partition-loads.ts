import { messageOf } from '@sluice/foundation'
import { isDamage, isMalformed, type StoredPartition } from '@sluice/persistence'
import { type LoadAll, sharedLoads } from '../replica/shared-loads.js'
import type { DamageRepair } from './damage-repair.js'
import type { StateRepair } from './state-repair.js'

/** Makes the broker copy the state from another replica, which replaces the stored one only once it has arrived. */
const UNREADABLE: StoredPartition = {
  isRestoring: true,
  appliedIndex: 0,
  appliedTerm: 0,
  nextOffset: 0,
  logStart: 0,
  cursors: [],
  sequences: [],
}

/**
 * Loads partitions' states in shared queries, such that a damaged one never keeps the others closed.
 * @param keepClosed postpones the retry of a load that cannot succeed before a halted salvage has run
 */
export function partitionLoader(
  loadAll: LoadAll<StoredPartition>,
  repair: DamageRepair,
  states: Pick<StateRepair, 'unloadable' | 'isOutdated'>,
  keepClosed: (groupId: number, until: Promise<void>) => void,
): (groupId: number) => Promise<StoredPartition | undefined> {
  const { unloadable } = states
  const loadInBatch = sharedLoads(loadAll)
  const malformed = new Set<number>()
  const findingOf = (groupId: number) => ({ table: 'partition_state', groupId })
  const loadAlone = async (groupId: number): Promise<StoredPartition | undefined> => {
    try {
      return (await loadAll([groupId])).get(groupId)
    } catch (error) {
      if (isDamage(error) && repair.isIrreplaceable(groupId)) return UNREADABLE
      if (isDamage(error) && !isMalformed(error) && repair.resumption !== undefined)
        keepClosed(groupId, repair.resumption)
      if (!isMalformed(error)) throw error
      malformed.add(groupId)
      repair.findings.note(`${groupId}`, {
        ...findingOf(groupId),
        state: 'repairing',
        reason: messageOf(error),
      })
      return UNREADABLE
    }
  }
  const loadShared = (groupId: number): Promise<StoredPartition | undefined> =>
    loadInBatch(groupId).catch((error: unknown) => {
      const isBlocked =
        isDamage(error) && (repair.irreplaceable.length > 0 || repair.resumption !== undefined)
      if (!isBlocked && !isMalformed(error)) throw error
      return loadAlone(groupId)
    })
  return async (groupId) => {
    await repair.run()
    const stored = await (repair.isIrreplaceable(groupId) ? loadAlone : loadShared)(groupId)
    if (stored === UNREADABLE) {
      unloadable.add(groupId)
      return stored
    }
    if (states.isOutdated(groupId, stored?.appliedIndex ?? 0)) {
      unloadable.add(groupId)
      repair.findings.note(`${groupId}`, { ...findingOf(groupId), state: 'lost' })
      return stored
    }
    if (unloadable.delete(groupId)) repair.findings.forget(`${groupId}`)
    if (malformed.delete(groupId))
      repair.findings.note(`${groupId}`, { ...findingOf(groupId), state: 'repaired' })
    repair.loaded(groupId)
    return stored
  }
}
