import type { CommittedOffset, MemberClaim } from '@sluice/kafka-groups'
import { ErrorCode, OFFSET_COMMIT, OFFSET_DELETE } from '@sluice/kafka-protocol'
import type { TopicInfo } from '@sluice/metadata'
import { handle, type Handler } from '../handler.js'
import type { KafkaAccess } from '../kafka-access.js'
import type { Coordinator } from './coordinator.js'
import { checkUse } from './group-access.js'
import { attemptGroup, groupErrorOf } from './group-errors.js'
import type { GroupParts } from './group-parts.js'

interface Indexed {
  readonly partitionIndex: number
}

interface Request<Partition> {
  readonly groupId: string
  readonly topics: readonly { readonly name: string; readonly partitions: readonly Partition[] }[]
}

/** A partition of a request that exists, and that the key may consume. */
interface Target<Partition> {
  readonly key: { readonly topicId: string; readonly topic: string; readonly partition: number }
  readonly requested: Partition
}

interface Change<Partition> {
  readonly findTopic: (name: string) => Promise<TopicInfo>
  /** Checks access again and changes the group. Returns an error code for the group, and one for each target. */
  readonly apply: (
    coordinator: Coordinator,
    targets: readonly Target<Partition>[],
  ) => Promise<{ readonly errorCode: number; readonly errorCodes: readonly number[] }>
}

interface Commit {
  readonly coordinator: Coordinator
  readonly access: KafkaAccess
  readonly groupId: string
  readonly claim: MemberClaim
  readonly offsets: readonly CommittedOffset[]
}

/** Returns the handlers of OffsetCommit and OffsetDelete. */
export function offsetChangeHandlers(parts: GroupParts): Handler[] {
  return [
    handle(OFFSET_COMMIT, (request, { access, signal }) => {
      const { groupId, memberId, groupInstanceId, generationIdOrMemberEpoch } = request
      const claim = { memberId, instanceId: groupInstanceId, generation: generationIdOrMemberEpoch }
      return changeOffsets(parts, access, request, {
        findTopic: (name) => parts.topics.use(name),
        apply: async (coordinator, targets) => {
          const offsets = targets.map(({ key, requested }) => ({
            ...key,
            offset: requested.committedOffset,
            leaderEpoch: requested.committedLeaderEpoch,
            metadata: requested.committedMetadata ?? '',
          }))
          const errorCodes = await commit(parts, { coordinator, access, groupId, claim, offsets })
          if (claim.generation < 0 && errorCodes.includes(ErrorCode.NONE))
            parts.standalone.noteCommit(signal, groupId)
          return { errorCode: ErrorCode.NONE, errorCodes }
        },
      })
    }),
    handle(OFFSET_DELETE, (request, { access }) =>
      changeOffsets(parts, access, request, {
        findTopic: (name) => parts.topics.find(name),
        apply: (coordinator, targets) =>
          coordinator.change((table) => {
            checkUse(access, table, request.groupId)
            const keys = targets.map(({ key }) => key)
            return table.deleteOffsets(request.groupId, keys)
          }),
      }),
    ),
  ]
}

/** Commits offsets. A group's first commit in a topic also stores the offsets that it inherits in the other partitions. */
async function commit(
  { sluiceGroups }: GroupParts,
  { coordinator, access, groupId, claim, offsets }: Commit,
): Promise<readonly number[]> {
  const names = offsets.map(({ topic }) => topic)
  const inherited = await sluiceGroups.inherited(groupId, names, { table: coordinator.table, access })
  return coordinator.change((table) => {
    checkUse(access, table, groupId)
    const errorCodes = table.commit(groupId, claim, offsets)
    if (errorCodes.includes(ErrorCode.NONE)) table.seedOffsets(groupId, inherited)
    return errorCodes
  })
}

/** Applies a change to the valid partitions of a request. A failure of the group is also reported for each partition. */
async function changeOffsets<Partition extends Indexed>(
  parts: GroupParts,
  access: KafkaAccess,
  request: Request<Partition>,
  { findTopic, apply }: Change<Partition>,
): Promise<{ errorCode: number; topics: Request<Indexed & { errorCode: number }>['topics'] }> {
  const { groupId } = request
  const errorCodes = new Map<Partition, number>()
  const targets: Target<Partition>[] = []
  const { errorCode } = await attemptGroup(async () => {
    const coordinator = await parts.coordinators.of(groupId)
    checkUse(access, coordinator.table, groupId)
    for (const { name, partitions } of request.topics) {
      try {
        access.check('consume', name)
        const topic = await findTopic(name)
        const topicId = parts.topics.idOf(topic)
        for (const requested of partitions) {
          const partition = requested.partitionIndex
          if (partition in topic.partitions)
            targets.push({ key: { topicId, topic: name, partition }, requested })
          else errorCodes.set(requested, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        }
      } catch (error) {
        for (const requested of partitions) errorCodes.set(requested, groupErrorOf(error))
      }
    }
    const applied = await apply(coordinator, targets)
    for (const [i, code] of applied.errorCodes.entries()) errorCodes.set(targets[i]!.requested, code)
    return applied
  })
  const topics = request.topics.map(({ name, partitions }) => ({
    name,
    partitions: partitions.map((requested) => ({
      partitionIndex: requested.partitionIndex,
      errorCode: errorCodes.get(requested) ?? errorCode,
    })),
  }))
  return { errorCode, topics }
}
