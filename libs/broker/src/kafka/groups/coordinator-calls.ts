import type {
  KafkaGroupChange,
  KafkaGroupPage,
  KafkaGroupsQuery,
  KafkaGroupSummary,
  KafkaLowestOffset,
  KafkaPartitionKey,
  RpcRequest,
  RpcResponse,
} from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { Task } from '@sluice/foundation'
import type { GroupTable, OutcomeQuery } from '@sluice/kafka-groups'
import { ErrorCode } from '@sluice/kafka-protocol'
import { decodeTransactionStep } from '@sluice/partition'
import { type Failure, KafkaError } from '../kafka-errors.js'
import { addForwarded } from '../transactions/forwarded-adds.js'
import { stepLocally } from '../transactions/local-participants.js'
import type { Coordinator } from './coordinator.js'
import type { GroupParts } from './group-parts.js'
import { GroupViews, viewsUpTo } from './group-views.js'

type Parts = Pick<GroupParts, 'coordinators' | 'topics' | 'replicas' | 'source' | 'clock'>

const PAGE_BYTES = 4 * 1024 * 1024

/**
 * Serves the RPCs about the Kafka groups in one partition of the group log. Each throws BrokerError NOT_LEADER, also
 * while the log is loading.
 */
export class CoordinatorCalls {
  readonly #parts: Parts
  readonly #views: GroupViews

  constructor(parts: Parts) {
    this.#parts = parts
    this.#views = new GroupViews(parts.topics)
  }

  groups(
    raftGroupId: number,
    { group, page }: KafkaGroupsQuery,
  ): Promise<KafkaGroupPage | readonly KafkaGroupSummary[]> {
    const views = this.#views
    return this.#with(raftGroupId, (coordinator) =>
      coordinator.read(async (table) => {
        if (group !== undefined)
          return table.describe(group) === undefined ? [] : [views.detail(table, group)]
        if (page === undefined) return table.names().map((name) => views.summary(table, name))
        const names = table.names().filter((name) => name > page.after)
        const { views: groups, leftCount } = await new Task('list of Kafka groups').run(
          viewsUpTo(PAGE_BYTES, table, names.sort(), (name) =>
            page.withOffsets ? views.stats(table, name) : views.summary(table, name),
          ),
        )
        return { groups, hasMore: leftCount > 0 }
      }),
    )
  }

  lowestOffsets(
    raftGroupId: number,
    keys: readonly KafkaPartitionKey[],
  ): Promise<readonly (KafkaLowestOffset | undefined)[]> {
    return this.#with(raftGroupId, (coordinator) => coordinator.read((table) => table.lowestOffsets(keys)))
  }

  transactionOutcomes(
    raftGroupId: number,
    queries: readonly OutcomeQuery[],
  ): Promise<readonly ('commit' | 'abort' | 'pending')[]> {
    return this.#with(raftGroupId, ({ transactions }) =>
      transactions.read((table) => queries.map((query) => table.outcomeFor(query))),
    )
  }

  /** @throws BrokerError GROUP_NOT_EMPTY, GROUP_NOT_FOUND, PARTITION_NOT_FOUND, OVERLOADED */
  async change(raftGroupId: number, change: KafkaGroupChange): Promise<void> {
    const errorCode = await this.#with(raftGroupId, async (coordinator) => {
      if (change.kind === 'seek') await this.#parts.topics.refresh()
      // A deletion that finds nothing appends nothing, so only this read would detect a deposed leader.
      await coordinator.read(() => undefined)
      return coordinator.change((table) =>
        change.kind === 'seek' ? this.#seek(table, change) : remove(table, change),
      )
    })
    if (errorCode !== ErrorCode.NONE) throw rejection(errorCode, change.group)
  }

  stepTransaction({ step, ...names }: RpcRequest<'TRANSACTION_STEP'>): Promise<Failure | null> {
    return stepLocally(this.#parts, decodeTransactionStep(Buffer.from(step, 'base64')), names)
  }

  addForwarded(call: RpcRequest<'FORWARD_ADD_PARTITIONS'>): Promise<ErrorCode> {
    return addForwarded(this.#parts, call)
  }

  pauseCommits({ raftGroupId, request }: RpcRequest<'PAUSE_COMMITS'>): Promise<RpcResponse<'PAUSE_COMMITS'>> {
    return this.#with(raftGroupId, async ({ transactions }) => ({
      token: await transactions.read(() => transactions.commits.pause(request.id, request.durationMs)),
    }))
  }

  /** The read confirms the leadership, and thereby that no other coordinator has sent a commit during the pause. */
  resumeCommits({
    raftGroupId,
    request,
  }: RpcRequest<'RESUME_COMMITS'>): Promise<RpcResponse<'RESUME_COMMITS'>> {
    return this.#with(raftGroupId, async ({ transactions }) => ({
      token: await transactions.read(() => transactions.commits.resume(request.id)),
    }))
  }

  #seek(
    table: GroupTable,
    { group, topic: name, offsets }: KafkaGroupChange & { readonly kind: 'seek' },
  ): number {
    const { topics } = this.#parts
    const topic = topics.named(name)
    const moved = offsets.map(([raftGroupId, offset]) => {
      const partition = topic?.partitions.findIndex((one) => one.groupId === raftGroupId) ?? -1
      if (topic === undefined || partition < 0)
        throw new BrokerError(
          'PARTITION_NOT_FOUND',
          `A partition of ${name} is closing or was just removed.`,
          {
            outcome: 'no',
          },
        )
      return { topicId: topics.idOf(topic), topic: name, partition, offset, leaderEpoch: -1, metadata: '' }
    })
    return table.offsets.move(group, moved)
  }

  async #with<Result>(
    raftGroupId: number,
    run: (coordinator: Coordinator) => Promise<Result>,
  ): Promise<Result> {
    try {
      return await run(await this.#parts.coordinators.ofPartition(raftGroupId))
    } catch (error) {
      if (!(error instanceof KafkaError)) throw error
      throw new BrokerError('NOT_LEADER', error.message, { component: 'broker', outcome: 'no' })
    }
  }
}

function remove(table: GroupTable, { group, topic }: KafkaGroupChange): number {
  const errorCode = topic === undefined ? table.deleteGroup(group) : table.deleteTopic(group, topic)
  return errorCode === ErrorCode.GROUP_ID_NOT_FOUND ? ErrorCode.NONE : errorCode
}

function rejection(errorCode: number, group: string): BrokerError {
  const options = { field: 'group', outcome: 'no' } as const
  switch (errorCode) {
    case ErrorCode.NON_EMPTY_GROUP:
      return new BrokerError(
        'GROUP_NOT_EMPTY',
        `Kafka group ${group} has members. Stop its consumers first.`,
        options,
      )
    case ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC:
      return new BrokerError(
        'GROUP_NOT_EMPTY',
        `Kafka group ${group} has members that subscribe to this topic. Stop or unsubscribe them first.`,
        options,
      )
    case ErrorCode.INVALID_COMMIT_OFFSET_SIZE:
      return new BrokerError(
        'OVERLOADED',
        `The coordinator of ${group} has no room for more offsets. Delete unused Kafka groups.`,
        options,
      )
    default:
      return new BrokerError('GROUP_NOT_FOUND', `Kafka group ${group} was just removed.`, options)
  }
}
