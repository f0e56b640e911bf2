import type { CommandOf } from '../command/command.js'
import type { MetadataState } from '../state/metadata-state.js'

/**
 * Returns a command that takes an evicted broker out of the target of a move that no plan runs. Such a move remains
 * when a rollback needs a broker that is down, and no plan can change its partition until it ends.
 */
export function stuckMove(state: MetadataState, now: number): CommandOf<'move-replicas'> | undefined {
  const evicted = new Set(state.brokers().flatMap(({ id, state: its }) => (its === 'evicted' ? [id] : [])))
  if (evicted.size === 0) return undefined
  for (const { groupId, move } of state.partitions()) {
    if (move === undefined) continue
    const target = move.target.filter((id) => !evicted.has(id))
    if (target.length > 0 && target.length < move.target.length)
      return { kind: 'move-replicas', at: now, groupId, target }
  }
  return undefined
}
