import { judgeFailure } from '@sluice/broker-client'
import { callRpc, Grants, RPC, type RpcRequest } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { backoffMs, delay } from '@sluice/foundation'
import type { AddRequest } from '@sluice/kafka-groups'
import { ErrorCode } from '@sluice/kafka-protocol'
import { FORWARD_TIME, LEADER_BACKOFF, LEADER_WAIT_MS } from '../forwarding/forward-times.js'
import { groupErrorOf } from '../groups/group-errors.js'
import type { GroupParts } from '../groups/group-parts.js'
import type { RequestContext } from '../handler.js'
import { TransactionAccess } from './transaction-access.js'

type Parts = Pick<GroupParts, 'brokerId' | 'source' | 'coordinators' | 'leaders' | 'peers' | 'clock'>
type Call = RpcRequest<'FORWARD_ADD_PARTITIONS'>

interface Addition extends Pick<AddRequest, 'producerId' | 'epoch' | 'partitions' | 'topics'> {
  readonly transactionalId: string
}

export function hasCoordinatorMoved(errorCode: ErrorCode): boolean {
  return errorCode === ErrorCode.NOT_COORDINATOR || errorCode === ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
}

/**
 * Adds partitions to a transaction at its current coordinator. KafkaJS adds them separately for each leader, and a failure
 * loses messages just as that of a produce request does (ADR 76). The caller has checked the scopes.
 */
export async function forwardAdd(
  parts: Parts,
  addition: Addition,
  { access, signal }: RequestContext,
): Promise<ErrorCode> {
  const { clock, leaders } = parts
  const { tenant, grants, isToken, isOperator, mayPublishAny, mayView } = access
  const sender = { tenant, scopes: grants?.scopes, isToken, isOperator, mayPublishAny, mayView }
  const call = { ...addition, producerId: String(addition.producerId), sender }
  const deadline = clock.monotonic() + LEADER_WAIT_MS
  for (let retries = 0; !signal.aborted && !leaders.isCutOff && clock.monotonic() < deadline; retries++) {
    const errorCode = await attempt(parts, call, signal)
    if (errorCode === 'unavailable') break
    if (!hasCoordinatorMoved(errorCode)) return errorCode
    await delay(backoffMs(retries, LEADER_BACKOFF))
  }
  return ErrorCode.NOT_COORDINATOR
}

/** Serves `forwardAdd` on the coordinator. */
export async function addForwarded(
  parts: Pick<Parts, 'source' | 'coordinators' | 'clock'>,
  { transactionalId, producerId, epoch, partitions, topics, sender }: Call,
  signal: AbortSignal = new AbortController().signal,
): Promise<ErrorCode> {
  const grants = sender.scopes && new Grants(sender.scopes)
  const access = new TransactionAccess({ ...sender, tenant: sender.tenant, grants, wasAdmitted: true }, parts)
  try {
    const { transactions } = await parts.coordinators.of(transactionalId)
    await transactions.add(
      { transactionalId, access, signal },
      {
        ...access.claimant,
        producerId: BigInt(producerId),
        epoch,
        partitions,
        topics,
        groups: [],
        // The request did not use a connection to this broker, so it outdates none.
        connectedAt: -Infinity,
        retriesEnd: false,
      },
    )
    return ErrorCode.NONE
  } catch (error) {
    return groupErrorOf(error)
  }
}

async function attempt(parts: Parts, call: Call, signal: AbortSignal): Promise<ErrorCode | 'unavailable'> {
  const partition = parts.coordinators.partitionOf(call.transactionalId)
  if (partition === undefined) return 'unavailable'
  const { leader } = (await parts.leaders.of([partition])).get(partition.groupId)!
  if (leader === parts.brokerId) return addForwarded(parts, call, signal)
  const link = parts.peers.link(leader)
  if (link?.connected !== true) return ErrorCode.NOT_COORDINATOR
  try {
    return (await callRpc(link, RPC.FORWARD_ADD_PARTITIONS, call, FORWARD_TIME)) as ErrorCode
  } catch (thrown) {
    const { error, outcome } = judgeFailure(thrown)
    const isOlder = error instanceof BrokerError && error.code === 'UNSUPPORTED_VERSION'
    return outcome === 'no' && !isOlder ? ErrorCode.NOT_COORDINATOR : 'unavailable'
  }
}
