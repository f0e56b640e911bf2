import type { PartitionInfo } from '../entities/entities.js'
import { type CommandOf, type Outcome, rejected } from './outcome.js'
import type { ClusterTables } from './tables.js'

/** Maximum number of erased offsets per partition. Every broker and manager holds them in memory. */
export const ERASED_MESSAGES_MAX = 1000

/** Returns the erased offsets that retention has not deleted yet. */
export function erasedFrom({ erased = [] }: PartitionInfo, logStart: number): readonly number[] {
  return erased.filter((offset) => offset >= logStart)
}

export function eraseMessage(tables: ClusterTables, command: CommandOf<'erase-message'>): Outcome {
  const { groupId, offset, logStart } = command
  const partition = tables.partitions.get(groupId)
  if (partition === undefined)
    return rejected('PARTITION_NOT_FOUND', `no partition has Raft group id ${groupId}`, 'partition')
  const erased = erasedFrom(partition, logStart)
  if (erased.includes(offset)) return { result: {}, changes: {} }
  if (erased.length >= ERASED_MESSAGES_MAX)
    return rejected(
      'INVALID_REQUEST',
      `${partition.name} already has ${ERASED_MESSAGES_MAX} erased messages.`,
      'offset',
    )
  const changed = { ...partition, erased: [...erased, offset] }
  tables.replacePartition(partition, changed)
  return { result: {}, changes: { partitions: [changed] } }
}
