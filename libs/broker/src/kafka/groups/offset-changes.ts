import type { GroupTable } from '@sluice/kafka-groups'
import { ErrorCode, OFFSET_COMMIT, OFFSET_DELETE } from '@sluice/kafka-protocol'
import type { TopicInfo } from '@sluice/metadata'
import { handle, type Handler } from '../handler.js'
import type { KafkaAccess } from '../kafka-access.js'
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
  /** Changes the table, and returns an error code for the group and one for each target. */
  readonly apply: (
    table: GroupTable,
    targets: readonly Target<Partition>[],
  ) => { readonly errorCode: number; readonly errorCodes: readonly number[] }
}

/** Returns the handlers of OffsetCommit and OffsetDelete. */
export function offsetChangeHandlers(parts: GroupParts): Handler[] {
  return [
    handle(OFFSET_COMMIT, (request, { access }) => {
      const { groupId, memberId, groupInstanceId, generationIdOrMemberEpoch } = request
      const claim = { memberId, instanceId: groupInstanceId, generation: generationIdOrMemberEpoch }
      return changeOffsets(parts, access, request, {
        findTopic: (name) => parts.topics.use(name),
        apply: (table, targets) => {
          const offsets = targets.map(({ key, requested }) => ({
            ...key,
            offset: requested.committedOffset,
            leaderEpoch: requested.committedLeaderEpoch,
            metadata: requested.committedMetadata ?? '',
          }))
          return { errorCode: ErrorCode.NONE, errorCodes: table.commit(groupId, claim, offsets) }
        },
      })
    }),
    handle(OFFSET_DELETE, (request, { access }) =>
      changeOffsets(parts, access, request, {
        findTopic: (name) => parts.topics.find(name),
        apply: (table, targets) =>
          table.deleteOffsets(
            request.groupId,
            targets.map(({ key }) => key),
          ),
      }),
    ),
  ]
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
    const applied = await coordinator.change((table) => {
      // The group may have gained topics while the metadata was read.
      checkUse(access, table, groupId)
      return apply(table, targets)
    })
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
