import { type CommittedOffset, isCommitted, NO_OFFSET } from '@sluice/kafka-groups'
import { ErrorCode, OFFSET_FETCH, type RequestOf, type ResponseOf } from '@sluice/kafka-protocol'
import { handle, type Handler } from '../handler.js'
import type { KafkaAccess } from '../kafka-access.js'
import { checkRead, mayUse } from './group-access.js'
import { groupErrorOf } from './group-errors.js'
import type { GroupParts } from './group-parts.js'

type Query = RequestOf<typeof OFFSET_FETCH>['groups'][number]
type Topics = NonNullable<ResponseOf<typeof OFFSET_FETCH>['topics']>

const BATCHED_VERSION = 8

/** Handles OffsetFetch. */
export function offsetFetch(parts: GroupParts): Handler {
  return handle(OFFSET_FETCH, async (request, { access, version }) => {
    if (version < BATCHED_VERSION) return fetchGroup(parts, access, request)
    const groups = []
    for (const query of request.groups)
      groups.push({ groupId: query.groupId, ...(await fetchGroup(parts, access, query)) })
    return { groups }
  })
}

async function fetchGroup(
  parts: GroupParts,
  access: KafkaAccess,
  query: Query,
): Promise<{ readonly errorCode: number; readonly topics: Topics }> {
  try {
    const offsets = await readOffsets(parts, access, query)
    const errorOf = (topic: string): number =>
      access.allows('describe', topic) ? ErrorCode.NONE : ErrorCode.TOPIC_AUTHORIZATION_FAILED
    return { errorCode: ErrorCode.NONE, topics: toTopics(query, offsets, errorOf) }
  } catch (error) {
    const errorCode = groupErrorOf(error)
    // Version 1 has no error code for the group.
    return { errorCode, topics: toTopics(query, [], () => errorCode) }
  }
}

/** Returns a group's offsets. In a topic for which it has none, those of the Sluice group with its name stand in. */
async function readOffsets(
  parts: GroupParts,
  access: KafkaAccess,
  query: Query,
): Promise<readonly CommittedOffset[]> {
  const { coordinators, sluiceGroups, topics } = parts
  const { groupId } = query
  const coordinator = await coordinators.of(groupId)
  checkRead(access, coordinator.table, groupId)
  // With old metadata, a new topic would seem to have no offsets, or those of a deleted topic with its name.
  await topics.refresh()
  const names = query.topics?.map(({ name }) => name) ?? sluiceGroups.readable(access).get(groupId) ?? []
  const inherited = await sluiceGroups.inherited(groupId, names, { table: coordinator.table, access })
  // Members must start where they were told, even if the Sluice group moves on before their first commit.
  const subscribed = inherited.filter(({ topic }) => coordinator.table.subscriptions(groupId).has(topic))
  if (subscribed.length > 0 && mayUse(access, coordinator.table, groupId)) {
    for (const topic of new Set(subscribed.map(({ topic }) => topic))) await topics.use(topic)
    await coordinator.change((table) => table.seedOffsets(groupId, subscribed))
  }
  return coordinator.read((table) => {
    checkRead(access, table, groupId)
    const stored = table.stored
      .offsets(groupId)
      .filter((offset) => isCommitted(offset) && topics.withId(offset.topicId) !== undefined)
    return [...inherited.filter((offset) => !isCommitted(table.stored.offset(groupId, offset))), ...stored]
  })
}

/** Returns the requested partitions, or all that have an offset if the query names none. */
function toTopics(
  query: Query,
  offsets: readonly CommittedOffset[],
  errorOf: (topic: string) => number,
): Topics {
  const byTopic = new Map<string, Map<number, CommittedOffset>>()
  for (const offset of offsets) {
    if (!byTopic.has(offset.topic)) byTopic.set(offset.topic, new Map())
    byTopic.get(offset.topic)!.set(offset.partition, offset)
  }
  const requested =
    query.topics ??
    Array.from(byTopic, ([name, found]) => ({
      name,
      partitionIndexes: [...found.keys()].sort((a, b) => a - b),
    }))
  return requested.map(({ name, partitionIndexes }) => {
    const errorCode = errorOf(name)
    const partitions = partitionIndexes.map((partitionIndex) => {
      const found = byTopic.get(name)?.get(partitionIndex)
      return {
        partitionIndex,
        committedOffset: found?.offset ?? NO_OFFSET,
        committedLeaderEpoch: found?.leaderEpoch,
        metadata: found?.metadata,
        errorCode,
      }
    })
    return { name, partitions }
  })
}
