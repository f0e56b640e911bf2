import { Task } from '@sluice/foundation'
import { ErrorCode, FIND_COORDINATOR } from '@sluice/kafka-protocol'
import { handle, type Handler } from '../handler.js'
import { failureOf, KafkaError } from '../kafka-errors.js'
import { cutOffError } from '../kafka-leaders.js'
import { groupErrorOf } from './group-errors.js'
import type { GroupParts } from './group-parts.js'

const KeyType = { GROUP: 0, TRANSACTION: 1 } as const
const BATCHED_VERSION = 4

interface Found {
  readonly errorCode: number
  readonly errorMessage?: string
  readonly nodeId: number
  readonly host: string
  readonly port: number
}

/** FindCoordinator needs no scope, because its response says nothing about the group or transactional id. */
export function findCoordinator(parts: GroupParts): Handler {
  return handle(
    FIND_COORDINATOR,
    async ({ key, keyType, coordinatorKeys }, { version, listener, tenant, client }) => {
      if (keyType === KeyType.TRANSACTION) client.isTransactional = true
      const task = new Task('Kafka coordinator lookup', { owner: tenant })
      const keys = version < BATCHED_VERSION ? [key] : coordinatorKeys
      const found = await locate(parts, { keys, keyType, listener }, task).catch((error: unknown) =>
        keys.map(() => notFound(groupErrorOf(error), failureOf(error).errorMessage)),
      )
      // Clients keep asking a broker that responds.
      if (found.some(({ nodeId }) => nodeId === -1) && parts.leaders.seemsCutOff) throw cutOffError()
      return version < BATCHED_VERSION
        ? found[0]
        : { coordinators: keys.map((key, i) => ({ key, ...found[i] })) }
    },
  )
}

async function locate(
  { coordinators, leaders, createLog }: GroupParts,
  { keys, keyType, listener }: { keys: readonly string[]; keyType: number; listener: string },
  task: Task,
): Promise<Found[]> {
  const found = (nodeId: number): Found => {
    const isRunning = leaders.isReachable(nodeId) || leaders.isSilent(nodeId)
    const address = isRunning ? leaders.addressOf(nodeId, listener) : undefined
    return address === undefined
      ? notFound(ErrorCode.COORDINATOR_NOT_AVAILABLE, 'No coordinator is reachable at the moment.')
      : { errorCode: ErrorCode.NONE, nodeId, host: address.host, port: address.port }
  }
  if (keyType !== KeyType.GROUP && keyType !== KeyType.TRANSACTION)
    throw new KafkaError(ErrorCode.INVALID_REQUEST, `The coordinator type ${keyType} is not supported.`)
  await createLog()
  const partitions = await task.map(keys, (key) => coordinators.partitionOf(key)!)
  const distinct = [...new Set(partitions)]
  await leaders.awaitElections(distinct)
  const leaderships = await leaders.of(distinct)
  return task.map(partitions, ({ groupId: raftGroupId }) => found(leaderships.get(raftGroupId)!.leader))
}

function notFound(errorCode: number, errorMessage: string): Found {
  return { errorCode, errorMessage, nodeId: -1, host: '', port: -1 }
}
