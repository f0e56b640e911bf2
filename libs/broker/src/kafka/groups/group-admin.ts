import type { GroupDescription, GroupTable } from '@sluice/kafka-groups'
import {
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
import { mayDelete, mayRead, mayUse } from './group-access.js'
import { GroupBatch } from './group-batch.js'
import { attemptGroup } from './group-errors.js'
import type { GroupParts } from './group-parts.js'

type Described = NonNullable<ResponseOf<typeof DESCRIBE_GROUPS>['groups']>[number]

type Parts = GroupParts & { readonly batch: GroupBatch }

interface Listed {
  readonly groupId: string
  readonly protocolType: string
  readonly groupState: string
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
  state: 'Empty',
  generation: 0,
  protocolType: 'consumer',
  protocol: '',
  members: [],
}

export function groupAdminHandlers(groupParts: GroupParts): Handler[] {
  const parts = { ...groupParts, batch: new GroupBatch(groupParts.coordinators) }
  return [
    handle(DESCRIBE_GROUPS, async (request, { access }) => ({
      groups: await describe(parts, access, request),
    })),
    handle(LIST_GROUPS, ({ statesFilter }, { access }) =>
      attemptGroup(async () => ({ groups: await list(parts, access, statesFilter) })),
    ),
    handle(DELETE_GROUPS, async ({ groupsNames }, { access }) => ({
      results: await remove(parts, access, groupsNames),
    })),
  ]
}

/** Describes groups until the response is full. The others get an error that clients retry. */
function describe(
  { batch, sluiceGroups }: Parts,
  access: KafkaAccess,
  { groups, includeAuthorizedOperations }: RequestOf<typeof DESCRIBE_GROUPS>,
): Promise<Described[]> {
  const own = sluiceGroups.readable(access)
  if (groups.some((group) => own.has(group))) sluiceGroups.noteTool(access)
  let sizeBytes = 0
  return batch.run('read', groups, (table, group): Described => {
    if (sizeBytes >= RESPONSE_BYTES_MAX) return { errorCode: ErrorCode.COORDINATOR_LOAD_IN_PROGRESS }
    if (!mayRead(access, table, group)) return { errorCode: ErrorCode.GROUP_AUTHORIZATION_FAILED }
    const description = table.describe(group) ?? (own.has(group) ? SLUICE_GROUP : undefined)
    const described = description === undefined ? { groupState: 'Dead' } : toDescribed(description)
    sizeBytes += describedBytes(described)
    if (!includeAuthorizedOperations) return described
    return {
      ...described,
      authorizedOperations: mayUse(access, table, group) ? ALL_OPERATIONS : DESCRIBE_OPERATION,
    }
  })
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
async function list(parts: Parts, access: KafkaAccess, statesFilter: readonly string[]): Promise<Listed[]> {
  const { coordinators, sluiceGroups, leaders, createLog, batch } = parts
  const own = [...sluiceGroups.readable(access).keys()]
  if (own.length > 0 && coordinators.partitions.length === 0) {
    await createLog()
    await leaders.awaitElections(coordinators.partitions)
  }
  const states = new Set(statesFilter.map((state) => state.toLowerCase()))
  const listed: Listed[] = []
  let sizeBytes = 0
  const lists = coordinators.ledPartitions.map(async ({ groupId: logId }) => {
    const coordinator = await coordinators.ofPartition(logId)
    const ownHere = new Set(own.filter((group) => coordinators.partitionOf(group)?.groupId === logId))
    const add = (table: GroupTable, groupId: string): void => {
      const description = table.describe(groupId) ?? (ownHere.has(groupId) ? SLUICE_GROUP : undefined)
      if (description === undefined || !mayRead(access, table, groupId)) return
      const { protocolType, state } = description
      if (states.size > 0 && !states.has(state.toLowerCase())) return
      sizeBytes += bytesOf([groupId, protocolType, state])
      // The protocol has no pages, and a shortened list would look complete.
      if (sizeBytes > LIST_BYTES_MAX)
        throw new KafkaError(ErrorCode.MESSAGE_TOO_LARGE, 'The groups do not fit in one response.')
      listed.push({ groupId, protocolType, groupState: state })
    }
    await coordinator.read((table) => batch.visit(coordinator, new Set([...table.names(), ...ownHere]), add))
  })
  await Promise.all(lists)
  return listed
}

function remove(
  { batch, sluiceGroups }: Parts,
  access: KafkaAccess,
  groups: readonly string[],
): Promise<ResponseOf<typeof DELETE_GROUPS>['results']> {
  const own = sluiceGroups.readable(access)
  return batch.run('change', groups, (table, group) => {
    if (!mayDelete(access, table, group)) return { errorCode: ErrorCode.GROUP_AUTHORIZATION_FAILED }
    const isSluiceGroup = own.has(group) && !table.stored.hasOffsets(group) && !table.active.has(group)
    return { errorCode: isSluiceGroup ? ErrorCode.POLICY_VIOLATION : table.deleteGroup(group) }
  })
}
