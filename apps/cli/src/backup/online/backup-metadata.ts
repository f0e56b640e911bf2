import { isInternalTopic } from '@sluice/domain'
import { erasedOf, type MetadataSnapshot, MetadataState, type StoredPartition } from '@sluice/metadata'

/**
 * Returns the metadata to store in a backup: that from the middle of the backup, which knows every consumer that has a
 * captured cursor and every partition that a message may have moved to.
 * @param before the metadata from before any partition was read
 * @param after the metadata from after all partitions were read
 */
export function backupMetadata(
  before: MetadataSnapshot,
  middle: MetadataSnapshot,
  after: MetadataSnapshot,
  now: number,
): MetadataSnapshot {
  const state = MetadataState.fromJSON(middle)
  const left = partitionIds(after)
  for (const { name, partitions } of middle.topics)
    if (!isInternalTopic(name) && !left.has(partitions[0]!.groupId))
      state.apply(state.version + 1, { kind: 'delete-topic', at: now, topic: name })
  for (const { id, topic } of lateStarters(before, middle))
    state.apply(state.version + 1, { kind: 'deregister', at: now, actor: 'consumer', id, topic })
  const earlier = MetadataState.fromJSON(before)
  // A message is erased after its redrive, which the captured leases may not have.
  const withEarlierErased = (partition: StoredPartition): StoredPartition => {
    const known = earlier.partitionByGroup(partition.groupId)
    if (partition.erasedRuns !== undefined) return { ...partition, erasedRuns: erasedOf(known ?? {}).runs }
    return partition.erased === undefined ? partition : { ...partition, erased: known?.erased ?? [] }
  }
  const snapshot = state.toJSON()
  const topics = snapshot.topics
    // A new internal log was not captured before its targets, and has only what was acknowledged during the backup.
    .filter(
      ({ name, partitions }) =>
        !isInternalTopic(name) || earlier.partitionByGroup(partitions[0]!.groupId) !== undefined,
    )
    .map((topic) => ({ ...topic, partitions: topic.partitions.map(withEarlierErased) }))
  return { ...snapshot, topics }
}

/**
 * Returns the consumers that may have reached their start position after the cursors were captured, and would replay their
 * topic. A group gets its name only once it is at that position.
 */
function lateStarters(before: MetadataSnapshot, middle: MetadataSnapshot): MetadataSnapshot['consumers'] {
  const named = new Set(before.consumers.flatMap(({ id, groupName }) => (groupName === undefined ? [] : id)))
  return middle.consumers
    .filter(({ start }) => start !== 'earliest' && start !== 'group')
    .filter(({ id, groupName }) => (groupName === undefined ? id >= before.nextIds.consumer : !named.has(id)))
}

export function partitionIds({ topics }: MetadataSnapshot): ReadonlySet<number> {
  return new Set(topics.flatMap(({ partitions }) => partitions.map(({ groupId }) => groupId)))
}

/** Returns the dead-letter topics that any of the snapshots names for a consumer of a topic that `current` has. */
export function deadLetterTopics(
  snapshots: readonly MetadataSnapshot[],
  current: MetadataSnapshot,
): ReadonlySet<string> {
  const topics = new Set(current.topics.map(({ name }) => name))
  const consumers = snapshots
    .flatMap((snapshot) => snapshot.consumers)
    .filter(({ topic }) => topics.has(topic))
  return new Set([
    ...consumers.flatMap(({ leases }) => leases?.deadLetterTopic ?? []),
    ...current.topics.flatMap(({ formerDeadLetterTopics = [] }) => formerDeadLetterTopics),
  ])
}

/** Describes a takeover that finished between two snapshots. The cursors captured meanwhile may lack some of its copy. */
export function finishedTakeover(before: MetadataSnapshot, after: MetadataSnapshot): string | undefined {
  const successorsIn = ({ consumers }: MetadataSnapshot): MetadataSnapshot['consumers'] =>
    consumers.filter(({ start, groupName }) => start === 'group' && groupName !== undefined)
  const known = new Set(successorsIn(before).map(({ id }) => id))
  const added = successorsIn(after).find(({ id }) => !known.has(id))
  return added && `group ${added.groupName!} is replacing another group of ${added.topic}`
}

/** Returns the names of the topics that were deleted between two snapshots, even if neither snapshot has them. */
export function deletedTopics(before: MetadataSnapshot, after: MetadataSnapshot): readonly string[] {
  return after.audit.events
    .filter(({ id, kind }) => id >= before.audit.nextId && kind === 'topic-deleted')
    .map(({ subject }) => subject.slice('topic/'.length))
}

/** Drops the rows that take most of a snapshot's memory, for a snapshot that is only compared with the stored one. */
export function withoutClients(snapshot: MetadataSnapshot): MetadataSnapshot {
  const consumers = snapshot.consumers.filter(
    ({ leases, groupName }) => leases !== undefined || groupName !== undefined,
  )
  return { ...snapshot, producers: [], consumers, healthChecks: [] }
}
