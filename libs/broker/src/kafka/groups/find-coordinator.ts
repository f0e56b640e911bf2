import { ErrorCode, FIND_COORDINATOR } from '@sluice/kafka-protocol'
import { handle, type Handler } from '../handler.js'
import { failureOf, KafkaError } from '../kafka-errors.js'
import { groupErrorOf } from './group-errors.js'
import type { GroupParts } from './group-parts.js'

const GROUP_KEY_TYPE = 0
const BATCHED_VERSION = 4

interface Found {
  readonly errorCode: number
  readonly errorMessage?: string
  readonly nodeId: number
  readonly host: string
  readonly port: number
}

/** Handles FindCoordinator. It needs no scope, because the response says nothing about the group. */
export function findCoordinator(parts: GroupParts): Handler {
  return handle(FIND_COORDINATOR, async ({ key, keyType, coordinatorKeys }, { version, listener }) => {
    const keys = version < BATCHED_VERSION ? [key] : coordinatorKeys
    const found = await locate(parts, { keys, keyType, listener }).catch((error: unknown) =>
      keys.map(() => notFound(groupErrorOf(error), failureOf(error).errorMessage)),
    )
    return version < BATCHED_VERSION
      ? found[0]
      : { coordinators: keys.map((key, i) => ({ key, ...found[i] })) }
  })
}

async function locate(
  { coordinators, leaders, createLog }: GroupParts,
  { keys, keyType, listener }: { keys: readonly string[]; keyType: number; listener: string },
): Promise<Found[]> {
  if (keyType !== GROUP_KEY_TYPE)
    throw new KafkaError(
      ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
      'Sluice does not support transactions.',
    )
  await createLog()
  const partitions = keys.map((key) => coordinators.partitionOf(key)!)
  const distinct = [...new Set(partitions)]
  await leaders.awaitElections(distinct)
  const leaderships = await leaders.of(distinct)
  return partitions.map(({ groupId }) => {
    const { leader } = leaderships.get(groupId)!
    const address = leaders.isReachable(leader) ? leaders.addressOf(leader, listener) : undefined
    return address === undefined
      ? notFound(ErrorCode.COORDINATOR_NOT_AVAILABLE, 'The group has no reachable coordinator at the moment.')
      : { errorCode: ErrorCode.NONE, nodeId: leader, host: address.host, port: address.port }
  })
}

function notFound(errorCode: number, errorMessage: string): Found {
  return { errorCode, errorMessage, nodeId: -1, host: '', port: -1 }
}
