import { Task } from '@sluice/foundation'
import { type CommittedOffset, isCommitted, type MemberClaim, NO_OFFSET } from '@sluice/kafka-groups'
import { ErrorCode, OFFSET_FETCH, type RequestOf, type ResponseOf } from '@sluice/kafka-protocol'
import { handle, type Handler } from '../handler.js'
import type { KafkaAccess } from '../kafka-access.js'
import { KafkaError } from '../kafka-errors.js'
import { checkRead, mayUse } from './group-access.js'
import { groupErrorOf } from './group-errors.js'
import type { GroupParts } from './group-parts.js'

type Topics = NonNullable<ResponseOf<typeof OFFSET_FETCH>['topics']>

/** The requested partition indexes by topic, or `null` for all partitions that have an offset. */
type Selection = ReadonlyMap<string, ReadonlySet<number>> | null

interface Query {
  readonly groupId: string
  readonly selection: Selection
  readonly claim: MemberClaim | undefined
}

/** The state that the groups of one request share. */
interface Shared {
  readonly task: Task
  readonly access: KafkaAccess
  /** The error for a partition with a pending offset, or NONE to return its committed offset. */
  readonly unstableCode: ErrorCode
  spentBytes: number
  refreshing?: Promise<void>
  sluiceTopics?: ReadonlyMap<string, readonly string[]>
}

interface Found {
  readonly offsets: readonly CommittedOffset[]
  /** Pending offsets, whose partitions get `unstableCode`. */
  readonly unstable: readonly CommittedOffset[]
}

const REQUIRE_STABLE_VERSION = 7
const BATCHED_VERSION = 8
const GROUPS_AT_ONCE = 200
/** Once a request has read this much group state, its other groups get an error that clients retry. */
const READ_BYTES_MAX = 16 * 1024 * 1024
/** What each group counts towards `READ_BYTES_MAX` besides its state. */
const GROUP_BYTES = 1024
/** What the RPC for a Sluice group's position in one partition counts towards `READ_BYTES_MAX`. */
const POSITION_BYTES = 2048

export function offsetFetch(parts: GroupParts): Handler {
  return handle(OFFSET_FETCH, async (request, { access, version, tenant, signal }) => {
    const unstableCode = unstableCodeOf(request.requireStable, version, parts.memberConnections.has(access))
    const task = new Task('Kafka offset fetch', { owner: tenant, signal })
    const shared = { task, access, unstableCode, spentBytes: 0 }
    if (version < BATCHED_VERSION)
      return fetchGroup(parts, shared, toQueries([{ ...request, memberId: null, memberEpoch: -1 }])[0]!)
    const queries = toQueries(request.groups)
    const groups = []
    for (let at = 0; at < queries.length && shared.spentBytes < READ_BYTES_MAX; at += GROUPS_AT_ONCE) {
      const some = queries.slice(at, at + GROUPS_AT_ONCE)
      if (task.isDue(some.length)) await task.yield()
      groups.push(...(await Promise.all(some.map((query) => fetchGroup(parts, shared, query)))))
      shared.spentBytes += some.length * GROUP_BYTES
    }
    const deferred = queries
      .slice(groups.length)
      .map(({ groupId }) => ({ groupId, errorCode: ErrorCode.COORDINATOR_LOAD_IN_PROGRESS }))
    return { groups: [...groups, ...deferred] }
  })
}

/**
 * KafkaJS cannot ask for stable offsets. A member that started before a pending offset would process that transaction's
 * input again, so it gets an error that every old client retries.
 */
function unstableCodeOf(requireStable: boolean, version: number, isMember: boolean): ErrorCode {
  if (requireStable) return ErrorCode.UNSTABLE_OFFSET_COMMIT
  return version < REQUIRE_STABLE_VERSION && isMember
    ? ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    : ErrorCode.NONE
}

/** Merges repeated groups, topics and partitions, so that a response has each offset at most once. */
function toQueries(groups: RequestOf<typeof OFFSET_FETCH>['groups']): Query[] {
  const selections = new Map<string, Map<string, Set<number>> | null>()
  const claims = new Map<string, MemberClaim>()
  for (const { groupId, topics, memberId, memberEpoch } of groups) {
    if (memberId !== null) claims.set(groupId, { memberId, instanceId: null, generation: memberEpoch })
    if (topics === null || selections.get(groupId) === null) {
      selections.set(groupId, null)
      continue
    }
    const selection = selections.get(groupId) ?? new Map<string, Set<number>>()
    selections.set(groupId, selection)
    for (const { name, partitionIndexes } of topics) {
      const indexes = selection.get(name) ?? new Set()
      selection.set(name, indexes)
      for (const index of partitionIndexes) indexes.add(index)
    }
  }
  return Array.from(selections, ([groupId, selection]) => ({
    groupId,
    selection,
    claim: claims.get(groupId),
  }))
}

async function fetchGroup(
  parts: GroupParts,
  shared: Shared,
  query: Query,
): Promise<{ readonly groupId: string; readonly errorCode: number; readonly topics: Topics }> {
  const { access } = shared
  const { groupId, selection } = query
  try {
    const { offsets, unstable } = await readOffsets(parts, shared, query)
    if (unstable.length > 0 && shared.unstableCode === ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
      throw new KafkaError(shared.unstableCode, 'The group has offsets in an open transaction.')
    if (selection !== null)
      parts.sluiceGroups.noteFetch(
        access,
        groupId,
        offsets.filter(({ topic }) => selection.has(topic)),
      )
    const errorOf = (topic: string): number =>
      access.allows('describe', topic) ? ErrorCode.NONE : ErrorCode.TOPIC_AUTHORIZATION_FAILED
    return { groupId, errorCode: ErrorCode.NONE, topics: toTopics(selection, { offsets, unstable }, errorOf) }
  } catch (error) {
    const errorCode = groupErrorOf(error)
    // Version 1 has no error code for the group.
    return { groupId, errorCode, topics: toTopics(selection, { offsets: [], unstable: [] }, () => errorCode) }
  }
}

/** Returns a group's offsets. In a topic for which it has none, those of the Sluice group with its name stand in. */
async function readOffsets(
  parts: GroupParts,
  shared: Shared,
  { groupId, selection, claim }: Query,
): Promise<Found> {
  const { coordinators, sluiceGroups, topics } = parts
  const { access, task } = shared
  const coordinator = await coordinators.of(groupId)
  checkRead(access, coordinator.table, groupId)
  // With old metadata, a new topic would seem to have no offsets, or those of a deleted topic with its name.
  await (shared.refreshing ??= topics.refresh())
  if (selection === null && task.isDue()) await task.yield()
  if (shared.spentBytes >= READ_BYTES_MAX)
    throw new KafkaError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, 'The response is full.')
  const names =
    selection === null
      ? ((shared.sluiceTopics ??= sluiceGroups.readable(access)).get(groupId) ?? [])
      : [...selection.keys()]
  shared.spentBytes += coordinator.table.stored.sizeBytesOf(groupId)
  for (const { topic } of sluiceGroups.standIns(groupId, names, coordinator.table).values())
    shared.spentBytes += topic.partitions.length * POSITION_BYTES
  const inherited = await sluiceGroups.inherited(groupId, names, { table: coordinator.table, access })
  // Members must start where they were told, even if the Sluice group moves on before their first commit.
  const subscribed = inherited.filter(({ topic }) => coordinator.table.subscriptions(groupId).has(topic))
  if (subscribed.length > 0 && mayUse(access, coordinator.table, groupId)) {
    for (const topic of new Set(subscribed.map(({ topic }) => topic))) await topics.use(topic)
    await coordinator.change((table) => table.offsets.seed(groupId, subscribed))
  }
  return coordinator.read(async () => {
    if (task.isDue(coordinator.table.stored.sizeBytesOf(groupId) / 1024)) await task.yield()
    const { table } = coordinator
    checkRead(access, table, groupId)
    const errorCode = claim === undefined ? ErrorCode.NONE : table.checkFetch(groupId, claim)
    if (errorCode !== ErrorCode.NONE) throw new KafkaError(errorCode, 'The member has been fenced.')
    const isVisible = (topic: string): boolean => access.mayView || access.allows('consume', topic)
    const stored = table.stored
      .topics(groupId)
      .filter(({ topic }) => isVisible(topic))
      .flatMap(({ partitions }) => [...partitions.values()])
      .filter((offset) => isCommitted(offset) && topics.withId(offset.topicId) !== undefined)
    const pending = shared.unstableCode === ErrorCode.NONE ? [] : table.stored.pending.offsets(groupId)
    return {
      offsets: [
        ...inherited.filter((offset) => !isCommitted(table.stored.offset(groupId, offset))),
        ...stored,
      ],
      unstable: pending.filter(
        ({ topic, partition }) =>
          (selection === null || selection.get(topic)?.has(partition) === true) && isVisible(topic),
      ),
    }
  })
}

function toTopics(
  selection: Selection,
  { offsets, unstable }: Found,
  errorOf: (topic: string) => number,
): Topics {
  const byTopic = new Map<string, Map<number, CommittedOffset>>()
  const pending = new Set<CommittedOffset | undefined>(unstable)
  for (const offset of [...offsets, ...unstable]) {
    if (!byTopic.has(offset.topic)) byTopic.set(offset.topic, new Map())
    byTopic.get(offset.topic)!.set(offset.partition, offset)
  }
  const requested: Iterable<readonly [string, Iterable<number>]> =
    selection ?? Array.from(byTopic, ([name, found]) => [name, [...found.keys()].sort((a, b) => a - b)])
  return Array.from(requested, ([name, indexes]) => {
    const errorCode = errorOf(name)
    const partitions = Array.from(indexes, (partitionIndex) => {
      const latest = byTopic.get(name)?.get(partitionIndex)
      const found = pending.has(latest) ? undefined : latest
      return {
        partitionIndex,
        committedOffset: found?.offset ?? NO_OFFSET,
        // A stored epoch may come from another cluster or predate a restore, and Java consumers would wait for a leader
        // that reaches it. They need it only to detect truncation, and Sluice serves only committed messages.
        committedLeaderEpoch: -1,
        metadata: found?.metadata,
        errorCode: pending.has(latest) ? ErrorCode.UNSTABLE_OFFSET_COMMIT : errorCode,
      }
    })
    return { name, partitions }
  })
}
