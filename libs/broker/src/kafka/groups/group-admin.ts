import { Task } from '@sluice/foundation'
import type { GroupDescription, GroupTable } from '@sluice/kafka-groups'
import {
  CONSUMER_GROUP_DESCRIBE,
  DELETE_GROUPS,
  DESCRIBE_GROUPS,
  ErrorCode,
  LIST_GROUPS,
  type RequestOf,
  type ResponseOf,
} from '@sluice/kafka-protocol'
import { handle, type Handler } from '../handler.js'
import type { KafkaAccess } from '../kafka-access.js'
import { KafkaError } from '../kafka-errors.js'
import {
  asClassicGroup,
  asConsumerGroup,
  type Described,
  type DescribedConsumers,
} from './consumer-descriptions.js'
import { mayDelete, mayRead, mayUse } from './group-access.js'
import { GroupBatch } from './group-batch.js'
import { attemptGroup } from './group-errors.js'
import type { GroupParts } from './group-parts.js'

type Parts = GroupParts & { readonly batch: GroupBatch; readonly task: Task }

interface Listed {
  readonly groupId: string
  readonly protocolType: string
  readonly groupState: string
  readonly groupType: string
}

const RESPONSE_BYTES_MAX = 32 * 1024 * 1024
/** Close to the limit of any response, because a list cannot be split. */
const LIST_BYTES_MAX = 60 * 1024 * 1024
/** What a member counts towards `RESPONSE_BYTES_MAX` besides its strings and bytes, for the memory of its objects. */
const MEMBER_BYTES = 512
/** Kafka's bits for the operations READ, DELETE and DESCRIBE. */
const ALL_OPERATIONS = (1 << 3) | (1 << 6) | (1 << 8)
const DESCRIBE_OPERATION = 1 << 8
/** How one of Sluice's own groups appears. */
const SLUICE_GROUP: GroupDescription = {
  type: 'classic',
  state: 'Empty',
  generation: 0,
  protocolType: 'consumer',
  protocol: '',
  members: [],
}

export function groupAdminHandlers(groupParts: GroupParts): Handler[] {
  const partsOf = (tenant: string, signal: AbortSignal): Parts => {
    const task = new Task('Kafka groups', { owner: tenant, signal })
    return { ...groupParts, task, batch: new GroupBatch(groupParts.coordinators, task) }
  }
  return [
    handle(DESCRIBE_GROUPS, async (request, { access, tenant, signal }) => ({
      groups: await describe(partsOf(tenant, signal), access, request),
    })),
    handle(CONSUMER_GROUP_DESCRIBE, async (request, { access, tenant, signal }) => ({
      groups: await describeConsumers(partsOf(tenant, signal), access, request),
    })),
    handle(LIST_GROUPS, (request, { access, tenant, signal }) =>
      attemptGroup(async () => ({ groups: await list(partsOf(tenant, signal), access, request) })),
    ),
    handle(DELETE_GROUPS, async ({ groupsNames }, { access, tenant, signal }) => ({
      results: await remove(partsOf(tenant, signal), access, groupsNames),
    })),
  ]
}

/** Describes groups until the response is full. The others get an error that clients retry. */
async function describe(
  { batch, sluiceGroups, topics, task }: Parts,
  access: KafkaAccess,
  { groups, includeAuthorizedOperations }: RequestOf<typeof DESCRIBE_GROUPS>,
): Promise<Described[]> {
  if (task.isDue()) await task.yield()
  const own = sluiceGroups.readable(access)
  if (groups.some((group) => own.has(group))) sluiceGroups.noteTool(access)
  let sizeBytes = 0
  return batch.run('read', groups, (table, group): Described => {
    if (sizeBytes >= RESPONSE_BYTES_MAX) return { errorCode: ErrorCode.COORDINATOR_LOAD_IN_PROGRESS }
    if (!mayRead(access, table, group)) return { errorCode: ErrorCode.GROUP_AUTHORIZATION_FAILED }
    const description = table.describe(group) ?? (own.has(group) ? SLUICE_GROUP : undefined)
    const described =
      description === undefined
        ? { groupState: 'Dead' }
        : description.type === 'classic'
          ? toDescribed(description)
          : asClassicGroup(description, topics)
    sizeBytes += describedBytes(described)
    return includeAuthorizedOperations
      ? { ...described, authorizedOperations: operationsOf(access, table, group) }
      : described
  })
}

/** Like `describe`. Any other type of group gets GROUP_ID_NOT_FOUND, after which clients send DescribeGroups. */
function describeConsumers(
  { batch, topics }: Parts,
  access: KafkaAccess,
  { groupIds, includeAuthorizedOperations }: RequestOf<typeof CONSUMER_GROUP_DESCRIBE>,
): Promise<DescribedConsumers[]> {
  let sizeBytes = 0
  return batch.run('read', groupIds, (table, group): DescribedConsumers => {
    if (sizeBytes >= RESPONSE_BYTES_MAX) return { errorCode: ErrorCode.COORDINATOR_LOAD_IN_PROGRESS }
    if (!mayRead(access, table, group)) return { errorCode: ErrorCode.GROUP_AUTHORIZATION_FAILED }
    const description = table.describe(group)
    if (description?.type !== 'consumer') return { errorCode: ErrorCode.GROUP_ID_NOT_FOUND }
    sizeBytes += table.shares.sizeBytesOf(group)
    return {
      ...asConsumerGroup(description, topics),
      authorizedOperations: includeAuthorizedOperations ? operationsOf(access, table, group) : undefined,
    }
  })
}

function operationsOf(access: KafkaAccess, table: GroupTable, group: string): number {
  return mayUse(access, table, group) ? ALL_OPERATIONS : DESCRIBE_OPERATION
}

function describedBytes({ protocolType, protocolData, members = [] }: Described): number {
  return members.reduce(
    (sum, member) => sum + MEMBER_BYTES + bytesOf(Object.values(member)),
    bytesOf([protocolType, protocolData]),
  )
}

function bytesOf(fields: readonly (string | Uint8Array | null | undefined)[]): number {
  return fields.reduce((sum, field) => sum + Buffer.byteLength(field ?? ''), 0)
}

/** As in Kafka, the protocol, the members' metadata and their assignments are shown only while the group is stable. */
function toDescribed({ state, protocolType, protocol, members }: GroupDescription): Described {
  const isStable = state === 'Stable'
  const decode = (base64 = ''): Uint8Array => Buffer.from(isStable ? base64 : '', 'base64')
  return {
    groupState: state,
    protocolType,
    protocolData: isStable ? protocol : '',
    members: members.map((member) => ({
      memberId: member.memberId,
      groupInstanceId: member.instanceId,
      clientId: member.clientId,
      clientHost: `/${member.clientHost}`,
      memberMetadata: decode(member.protocols.find(({ name }) => name === protocol)?.metadata),
      memberAssignment: decode(member.assignment),
    })),
  }
}

/** Lists the groups of both kinds that this broker coordinates and that the key may read. Clients ask every broker. */
async function list(
  parts: Parts,
  access: KafkaAccess,
  { statesFilter, typesFilter }: RequestOf<typeof LIST_GROUPS>,
): Promise<Listed[]> {
  const { coordinators, sluiceGroups, leaders, createLog, batch, task } = parts
  if (task.isDue()) await task.yield()
  const own = [...sluiceGroups.readable(access).keys()]
  if (own.length > 0 && coordinators.partitions.length === 0) {
    await createLog()
    await leaders.awaitElections(coordinators.partitions)
  }
  const states = new Set(statesFilter.map((state) => state.toLowerCase()))
  const types = new Set(typesFilter.map((type) => type.toLowerCase()))
  const listed: Listed[] = []
  let sizeBytes = 0
  const lists = coordinators.ledPartitions.map(async ({ groupId: raftGroupId }) => {
    const coordinator = await coordinators.ofPartition(raftGroupId)
    const ownHere = new Set(own.filter((group) => coordinators.partitionOf(group)?.groupId === raftGroupId))
    const add = (table: GroupTable, groupId: string): void => {
      const description = table.describe(groupId) ?? (ownHere.has(groupId) ? SLUICE_GROUP : undefined)
      if (description === undefined || !mayRead(access, table, groupId)) return
      const { protocolType, state, type } = description
      if (types.size > 0 && !types.has(type)) return
      if (states.size > 0 && !states.has(state.toLowerCase())) return
      sizeBytes += bytesOf([groupId, protocolType, state, type])
      // The protocol has no pages, and a shortened list would look complete.
      if (sizeBytes > LIST_BYTES_MAX)
        throw new KafkaError(ErrorCode.MESSAGE_TOO_LARGE, 'The groups do not fit in one response.')
      listed.push({ groupId, protocolType, groupState: state, groupType: type })
    }
    await coordinator.read((table) => batch.visit(coordinator, new Set([...table.names(), ...ownHere]), add))
  })
  await Promise.all(lists)
  return listed
}

async function remove(
  { batch, sluiceGroups, task }: Parts,
  access: KafkaAccess,
  groups: readonly string[],
): Promise<ResponseOf<typeof DELETE_GROUPS>['results']> {
  if (task.isDue()) await task.yield()
  const own = sluiceGroups.readable(access)
  return batch.run('change', groups, (table, group) => {
    if (!mayDelete(access, table, group)) return { errorCode: ErrorCode.GROUP_AUTHORIZATION_FAILED }
    const isSluiceGroup = own.has(group) && !table.stored.hasOffsets(group) && !table.active.has(group)
    return { errorCode: isSluiceGroup ? ErrorCode.POLICY_VIOLATION : table.deleteGroup(group) }
  })
}
