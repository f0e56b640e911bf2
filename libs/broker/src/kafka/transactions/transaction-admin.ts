import { Task } from '@sluice/foundation'
import type { TransactionDescription } from '@sluice/kafka-groups'
import {
  DESCRIBE_TRANSACTIONS,
  ErrorCode,
  LIST_TRANSACTIONS,
  type RequestOf,
  type ResponseOf,
} from '@sluice/kafka-protocol'
import { openPartitions } from '@sluice/metadata'
import { attemptGroup, groupErrorOf } from '../groups/group-errors.js'
import type { GroupParts } from '../groups/group-parts.js'
import { handle, type Handler } from '../handler.js'
import type { KafkaAccess } from '../kafka-access.js'
import { KafkaError } from '../kafka-errors.js'
import { mayTransact, TransactionAccess } from './transaction-access.js'

type Parts = GroupParts & { readonly task: Task }
type Described = NonNullable<ResponseOf<typeof DESCRIBE_TRANSACTIONS>['transactionStates']>[number]
type Listed = NonNullable<ResponseOf<typeof LIST_TRANSACTIONS>['transactionStates']>[number]

/** Kafka's states. The last two never occur in Sluice. */
const STATES: ReadonlySet<string> = new Set([
  'Empty',
  'Ongoing',
  'PrepareCommit',
  'PrepareAbort',
  'CompleteCommit',
  'CompleteAbort',
  'PrepareEpochFence',
  'Dead',
])
const DESCRIBED_PARTITIONS_MAX = 100_000
const LIST_BYTES_MAX = 32 * 1024 * 1024
/** What a listed id counts towards `LIST_BYTES_MAX` besides its name. */
const LISTED_BYTES = 64

export function transactionAdminHandlers(groupParts: GroupParts): Handler[] {
  const partsOf = (tenant: string, signal: AbortSignal): Parts => ({
    ...groupParts,
    task: new Task('Kafka transactions', { owner: tenant, signal }),
  })
  return [
    handle(LIST_TRANSACTIONS, (request, { access, tenant, signal }) =>
      attemptGroup(() => list(partsOf(tenant, signal), access, request)),
    ),
    handle(DESCRIBE_TRANSACTIONS, async ({ transactionalIds }, { access, tenant, signal }) => ({
      transactionStates: await describe(partsOf(tenant, signal), access, [...new Set(transactionalIds)]),
    })),
  ]
}

/** Lists the ids that this broker coordinates and that the key may see. Clients ask every broker. */
async function list(
  parts: Parts,
  access: KafkaAccess,
  { stateFilters, producerIdFilters, durationFilter }: RequestOf<typeof LIST_TRANSACTIONS>,
): Promise<ResponseOf<typeof LIST_TRANSACTIONS>> {
  const states = new Set(stateFilters)
  const producerIds = new Set(producerIdFilters)
  const matches = ({ state, producerId, ageMs }: TransactionDescription): boolean =>
    (states.size === 0 || states.has(state)) &&
    (producerIds.size === 0 || producerIds.has(producerId)) &&
    ageMs > durationFilter
  const ids = new TransactionAccess(access, parts)
  const transactionStates: Listed[] = []
  let sizeBytes = 0
  const add: Visitor = (transactionalId, found) => {
    if (found === undefined || !matches(found) || !ids.maySee(found)) return
    sizeBytes += LISTED_BYTES + Buffer.byteLength(transactionalId)
    // The protocol has no pages, and a shortened list would look complete.
    if (sizeBytes > LIST_BYTES_MAX)
      throw new KafkaError(ErrorCode.MESSAGE_TOO_LARGE, 'The transactional ids do not fit in one response.')
    transactionStates.push({ transactionalId, producerId: found.producerId, transactionState: found.state })
  }
  await Promise.all(parts.coordinators.ledPartitions.map((log) => visit(parts, log.groupId, 'all', add)))
  return { unknownStateFilters: [...states].filter((state) => !STATES.has(state)), transactionStates }
}

/** Describes ids until the response is full. The others get an error that clients retry. */
async function describe(parts: Parts, access: KafkaAccess, ids: readonly string[]): Promise<Described[]> {
  const denied = { errorCode: ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED }
  const owned = new TransactionAccess(access, parts)
  const results = new Map<string, Described>()
  let partitionCount = 0
  const resultOf = (found: TransactionDescription | undefined): Described => {
    if (found === undefined) return { errorCode: ErrorCode.TRANSACTIONAL_ID_NOT_FOUND }
    if (!owned.maySee(found)) return denied
    if (partitionCount >= DESCRIBED_PARTITIONS_MAX)
      return { errorCode: ErrorCode.COORDINATOR_LOAD_IN_PROGRESS }
    partitionCount += found.partitions.length
    return toDescribed(parts, found)
  }
  const byLog = new Map<number | undefined, string[]>()
  for (const id of ids) {
    if (parts.task.isDue()) await parts.task.yield()
    // The response must not reveal whether an id outside the key's scopes exists.
    if (!access.mayView && !mayTransact(access, id, parts.source.state.settings)) {
      results.set(id, denied)
      continue
    }
    const raftGroupId = parts.coordinators.partitionOf(id)?.groupId
    if (!byLog.has(raftGroupId)) byLog.set(raftGroupId, [])
    byLog.get(raftGroupId)!.push(id)
  }
  await Promise.all(
    Array.from(byLog, async ([raftGroupId, some]) => {
      try {
        await visit(parts, raftGroupId, some, (id, found) => results.set(id, resultOf(found)))
      } catch (error) {
        const errorCode = groupErrorOf(error)
        for (const id of some) results.set(id, { errorCode })
      }
    }),
  )
  return ids.map((transactionalId) => ({ transactionalId, ...results.get(transactionalId) }))
}

type Visitor = (transactionalId: string, found: TransactionDescription | undefined) => void

/** Visits ids of one coordinator in steps. What the visitor has seen is committed once this resolves. */
async function visit(
  { coordinators, task }: Parts,
  raftGroupId: number | undefined,
  ids: readonly string[] | 'all',
  visitor: Visitor,
): Promise<void> {
  const { transactions } = await coordinators.ofPartition(raftGroupId)
  await transactions.read(async (table) => {
    for (const id of ids === 'all' ? table.ids() : ids) {
      const found = table.describe(id)
      if (task.isDue(found === undefined ? 1 : 1 + found.topics.length + found.partitions.length))
        await task.yield()
      visitor(id, found)
    }
  })
}

function toDescribed({ source: { state } }: Parts, found: TransactionDescription): Described {
  const indexes = new Map<string, number[]>()
  for (const raftGroupId of found.partitions) {
    const topic = state.partitionByGroup(raftGroupId)?.topic
    if (topic === undefined) continue
    if (!indexes.has(topic)) indexes.set(topic, [])
    indexes
      .get(topic)!
      .push(openPartitions(state.topic(topic)!).findIndex((one) => one.groupId === raftGroupId))
  }
  return {
    transactionState: found.state,
    transactionTimeoutMs: found.timeoutMs,
    transactionStartTimeMs: found.startedAt,
    producerId: found.producerId,
    producerEpoch: found.epoch,
    topics: Array.from(indexes, ([topic, partitions]) => ({ topic, partitions })),
  }
}
