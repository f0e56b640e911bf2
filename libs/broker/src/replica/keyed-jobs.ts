import type { KeyedJob } from '@sluice/contracts'
import type { MetadataChanges, MetadataState } from '@sluice/metadata'
import { UnreadHolder } from './held-matches.js'
import type { PartitionLeader, PartitionReplica } from './partition-replica.js'

/** Returns the committed messages that a partition remembers under these hashes of dedup keys or tickets. @throws UnreadHolder */
export function keyedJobsOf(
  { replica, holds }: PartitionLeader,
  hashes: readonly string[],
): readonly KeyedJob[] {
  const jobs: KeyedJob[] = []
  const { tickets } = replica.heldKeys
  for (const hash of hashes) {
    const unheld = replica.dedupKeys.locate(hash) ?? tickets.get(hash) ?? tickets.keyless.get(hash)
    if (unheld !== undefined)
      jobs.push({ hash, offset: unheld.offset, at: unheld.at, appendedAt: unheld.appendedAt, isHeld: false })
    const row = replica.heldKeys.get(hash)
    if (row === undefined) continue
    const { offset, at, appendedAt } = row
    const state = holds.stateOf(row, 'window')
    if (state === 'unread') throw new UnreadHolder(replica.info.name, row)
    jobs.push({ hash, offset, at, appendedAt, isHeld: state !== 'free' })
  }
  return jobs
}

/** Tells partitions about new groups immediately, because a group can be deleted again before the next sweep. */
export function bindNewGroups(
  changes: readonly MetadataChanges[],
  state: MetadataState,
  replicas: ReadonlyMap<number, PartitionReplica>,
): void {
  for (const { id, topic, groupName } of changes.flatMap(({ consumers }) => consumers)) {
    if (groupName === undefined) continue
    for (const { groupId } of state.partitionsOf(topic)) {
      const replica = replicas.get(groupId)
      if (replica?.isLeading === true && replica.heldKeys.size > 0) replica.leader().holds.bind(groupName, id)
    }
  }
}
