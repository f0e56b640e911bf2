import type { GroupDescription } from '@sluice/kafka-groups'
import { DELETE_GROUPS, DESCRIBE_GROUPS, LIST_GROUPS, type ResponseOf } from '@sluice/kafka-protocol'
import { handle, type Handler } from '../handler.js'
import type { KafkaAccess } from '../kafka-access.js'
import { checkRead, checkUse, mayRead, mayUse } from './group-access.js'
import { attemptGroup } from './group-errors.js'
import type { GroupParts } from './group-parts.js'

type Described = NonNullable<ResponseOf<typeof DESCRIBE_GROUPS>['groups']>[number]

interface Listed {
  readonly groupId: string
  readonly protocolType: string
  readonly groupState: string
}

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

/** Returns the handlers of DescribeGroups, ListGroups and DeleteGroups. */
export function groupAdminHandlers(parts: GroupParts): Handler[] {
  return [
    handle(DESCRIBE_GROUPS, async ({ groups, includeAuthorizedOperations }, { access }) => {
      const own = parts.sluiceGroups.readable(access)
      const described = await Promise.all(
        groups.map(async (groupId) => ({
          groupId,
          ...(await attemptGroup(() => describe(parts, { access, own }, groupId))),
          ...(includeAuthorizedOperations ? {} : { authorizedOperations: undefined }),
        })),
      )
      return { groups: described }
    }),
    handle(LIST_GROUPS, ({ statesFilter }, { access }) =>
      attemptGroup(async () => {
        const states = new Set(statesFilter.map((state) => state.toLowerCase()))
        const groups = await list(parts, access)
        return {
          groups: groups.filter(
            ({ groupState }) => states.size === 0 || states.has(groupState.toLowerCase()),
          ),
        }
      }),
    ),
    handle(DELETE_GROUPS, async ({ groupsNames }, { access }) => ({
      results: await Promise.all(
        groupsNames.map(async (groupId) => ({
          groupId,
          ...(await attemptGroup(() => remove(parts, access, groupId))),
        })),
      ),
    })),
  ]
}

async function describe(
  { coordinators }: GroupParts,
  { access, own }: { readonly access: KafkaAccess; readonly own: ReadonlyMap<string, unknown> },
  group: string,
): Promise<Described> {
  const coordinator = await coordinators.of(group)
  return coordinator.read((table) => {
    checkRead(access, table, group)
    const description = table.describe(group) ?? (own.has(group) ? SLUICE_GROUP : undefined)
    return {
      ...(description === undefined ? { groupState: 'Dead' } : toDescribed(description)),
      authorizedOperations: mayUse(access, table, group) ? ALL_OPERATIONS : DESCRIBE_OPERATION,
    }
  })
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
async function list(parts: GroupParts, access: KafkaAccess): Promise<Listed[]> {
  const { coordinators, sluiceGroups, leaders, createLog } = parts
  const own = [...sluiceGroups.readable(access).keys()]
  if (own.length > 0 && coordinators.partitions.length === 0) {
    await createLog()
    await leaders.awaitElections(coordinators.partitions)
  }
  const lists = coordinators.ledPartitions.map(async ({ groupId: logId }) => {
    const coordinator = await coordinators.ofPartition(logId)
    const ownHere = own.filter((group) => coordinators.partitionOf(group)?.groupId === logId)
    return coordinator.read((table) =>
      [...new Set([...table.names(), ...ownHere])]
        .filter((group) => mayRead(access, table, group))
        .map((groupId) => {
          const { protocolType, state } = table.describe(groupId) ?? SLUICE_GROUP
          return { groupId, protocolType, groupState: state }
        }),
    )
  })
  return (await Promise.all(lists)).flat()
}

async function remove(
  { coordinators }: GroupParts,
  access: KafkaAccess,
  group: string,
): Promise<{ readonly errorCode: number }> {
  const coordinator = await coordinators.of(group)
  return coordinator.change((table) => {
    checkUse(access, table, group)
    return { errorCode: table.deleteGroup(group) }
  })
}
