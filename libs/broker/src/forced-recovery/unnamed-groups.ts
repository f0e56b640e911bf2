import { METADATA_GROUP } from '@sluice/domain'
import type { MetadataState } from '@sluice/metadata'

/** What the write-ahead log has, by Raft group. */
interface LoggedGroups {
  groups(): readonly number[]
  group(id: number): { readonly name: string } | undefined
}

/** The partitions that are open, or about to be. */
interface OpenGroups {
  get(groupId: number): object | undefined
  isOpening(groupId: number): boolean
}

/**
 * Partitions in the log of a broker that its metadata do not name. A broker that was added a moment ago gets replicas
 * before it gets a replica of the metadata, and cannot open them when it starts again and finds nobody to ask.
 */
export function unnamedGroups(
  wal: LoggedGroups,
  replicas: OpenGroups,
  state: Pick<MetadataState, 'partitionByGroup' | 'wasRemoved'>,
): readonly { readonly id: number; readonly name: string }[] {
  return wal.groups().flatMap((id) => {
    const isKnown =
      id === (METADATA_GROUP as number) ||
      replicas.get(id) !== undefined ||
      replicas.isOpening(id) ||
      state.partitionByGroup(id) !== undefined ||
      state.wasRemoved(id)
    const name = wal.group(id)?.name
    return isKnown || name === undefined ? [] : [{ id, name }]
  })
}
