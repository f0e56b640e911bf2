import type {
  BrokerStatus,
  KafkaGroupChange,
  KafkaGroupsQuery,
  KafkaLowestOffset,
  KafkaPartitionKey,
  RpcName,
  RpcRequest,
  RpcResponse,
} from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { type Clock, toError } from '@sluice/foundation'
import type { OutcomeQuery } from '@sluice/kafka-groups'
import type { PartitionInfo } from '@sluice/metadata'
import { isDamage, type Stores } from '@sluice/persistence'
import type { RpcCaller } from '@sluice/rpc'
import type { ClusterClock } from '@sluice/service'
import type { BackupReads } from '../backup/backup-reads.js'
import type { SalvageReads } from '../backup/salvage-reads.js'
import type { DatabaseCopies } from '../copying/database-copies.js'
import type { PartCopies } from '../copying/part-copies.js'
import type { RangeCalls } from '../copying/range-calls.js'
import type { SharedLosses } from '../copying/shared-losses.js'
import type { ConsumerFetches } from '../delivery/consumer-fetches.js'
import type { DeadBacklogs } from '../delivery/acks/dead-backlogs.js'
import { allowedBytes } from '../delivery/response-room.js'
import type { Subscriptions } from '../delivery/subscriptions.js'
import type { StoredFailures } from '../dead-letters/stored-failures.js'
import type { ActivityGatherer } from '../metadata/activity-gatherer.js'
import type { ManagerVersions } from '../metadata/manager-versions.js'
import type { MetadataReplica } from '../metadata/metadata-replica.js'
import type { RateShares } from '../metadata/rate-shares.js'
import type { SharedRateLimits } from '../metadata/shared-rate-limits.js'
import type { ReplicaSet } from '../placement/replica-set.js'
import type { DamageRepair } from '../repair/damage-repair.js'
import { stateDamaged } from '../repair/state-repair.js'
import type { Vouching } from '../repair/vouching.js'
import type { PartitionLeader, PartitionReplica } from '../replica/partition-replica.js'
import type { KeyEviction } from '../retention/key-eviction.js'
import type { Schedulers } from '../scheduling/schedulers.js'
import type { StateCalls } from '../verification/state-comparison.js'
import type { SqlCalls } from './sql-calls.js'
import type { StatsCalls } from './stats-calls.js'

const FETCH_BYTES_MAX = 8 * 1024 * 1024

export interface CallParts {
  readonly replicas: Pick<ReplicaSet, 'get' | 'all'>
  readonly fetches: ConsumerFetches
  readonly failures: Pick<
    StoredFailures,
    'lettersOf' | 'resolve' | 'outcomeRule' | 'aroundSeek' | 'prepareTakeover'
  >
  readonly keyEviction: Pick<KeyEviction, 'of'>
  readonly subscriptions: Subscriptions
  readonly deadBacklogs: DeadBacklogs
  readonly schedulers: Schedulers
  /** Asks every coordinator for the slowest Kafka group of each partition. */
  readonly kafkaOffsets: (
    partitions: readonly PartitionInfo[],
  ) => Promise<ReadonlyMap<number, KafkaLowestOffset>>
  readonly clock: Clock & Pick<ClusterClock, 'isAgreed'>
  readonly metadata: MetadataReplica
  /** Returns true while this broker's disk delays its copy of the metadata. */
  readonly isLagging: () => boolean
  /** Returns true if the Raft group belongs to a deleted partition. */
  readonly isGone: (raftGroupId: number) => boolean
  /** @throws BrokerError STATE_DAMAGED */
  readonly checkNotStopped?: (raftGroupId: number) => void
  readonly activity: ActivityGatherer
  readonly managers: ManagerVersions
  readonly rateShares: RateShares
  readonly sharedRateLimits: SharedRateLimits
  readonly backups: BackupReads
  readonly salvage: SalvageReads
  readonly tickets: Stores['tickets']
  readonly copies: DatabaseCopies
  readonly partCopies: PartCopies
  readonly losses: Pick<SharedLosses, 'report' | 'isFinal' | 'hasLostOutcomes'>
  readonly status: () => Promise<BrokerStatus>
  readonly ranges: RangeCalls
  readonly vouching: Pick<Vouching, 'read' | 'isRepairing'>
  readonly localState: StateCalls
  readonly repair: Pick<DamageRepair, 'suspect' | 'inspect'>
  readonly sql: SqlCalls
  readonly stats: StatsCalls
  readonly kafkaForwarding: {
    readonly forwarded: {
      store(call: RpcRequest<'FORWARD_BATCHES'>): Promise<RpcResponse<'FORWARD_BATCHES'>>
    }
    readonly forwarder: { awaitAccepted(clientId: string): Promise<void> }
    readonly holds: { hold(call: RpcRequest<'HOLD_RESPONSES'>): void }
  }
  readonly kafkaTransactions: {
    unfinished(call: RpcRequest<'UNFINISHED_TRANSACTIONS'>): Promise<RpcResponse<'UNFINISHED_TRANSACTIONS'>>
    abort(call: RpcRequest<'ABORT_TRANSACTION'>): Promise<RpcResponse<'ABORT_TRANSACTION'>>
    free(call: RpcRequest<'FREE_TRANSACTIONAL_ID'>): Promise<RpcResponse<'FREE_TRANSACTIONAL_ID'>>
  }
  readonly kafkaGroups: {
    transactionOutcomes(
      raftGroupId: number,
      queries: readonly OutcomeQuery[],
    ): Promise<readonly ('commit' | 'abort' | 'pending')[]>
    groups(raftGroupId: number, query: KafkaGroupsQuery): Promise<RpcResponse<'KAFKA_GROUPS'>>
    change(raftGroupId: number, change: KafkaGroupChange): Promise<void>
    stepTransaction(request: RpcRequest<'TRANSACTION_STEP'>): Promise<RpcResponse<'TRANSACTION_STEP'>>
    addForwarded(call: RpcRequest<'FORWARD_ADD_PARTITIONS'>): Promise<number>
    pauseCommits(call: RpcRequest<'PAUSE_COMMITS'>): Promise<RpcResponse<'PAUSE_COMMITS'>>
    resumeCommits(call: RpcRequest<'RESUME_COMMITS'>): Promise<RpcResponse<'RESUME_COMMITS'>>
    lowestOffsets(
      raftGroupId: number,
      keys: readonly KafkaPartitionKey[],
    ): Promise<readonly (KafkaLowestOffset | undefined)[]>
  }
}

export type Handler<Request, Response> = (
  parts: CallParts,
  request: Request,
  caller: RpcCaller,
) => Response | Promise<Response>

/** A handler for every RPC, except those that `rpc-server.ts` serves itself. */
export type Handlers = {
  readonly [
    Name in Exclude<
      RpcName,
      | 'NODE_INFO'
      | 'NODE_JOIN'
      | 'CLOCK'
      | 'VITALS'
      | 'TRACED_BATCH'
      | 'PEER_ADDRESS'
      | 'CONNECTED_PEERS'
      | 'RAFT'
    >
  ]: Handler<RpcRequest<Name>, RpcResponse<Name>>
}

/** Types a part of the table of handlers. */
export function handlers<Name extends keyof Handlers>(table: Pick<Handlers, Name>): Pick<Handlers, Name> {
  return table
}

/** @throws BrokerError TOPIC_NOT_FOUND, NOT_LEADER */
export function replicaOf(
  { replicas, isGone, checkNotStopped }: CallParts,
  raftGroupId: number,
): PartitionReplica {
  const replica = replicas.get(raftGroupId)
  if (replica !== undefined) return replica
  if (isGone(raftGroupId))
    throw new BrokerError('TOPIC_NOT_FOUND', 'the topic was deleted', { outcome: 'no' })
  checkNotStopped?.(raftGroupId)
  throw new BrokerError('NOT_LEADER', `this broker has no replica of Raft group ${raftGroupId}`, {
    outcome: 'no',
  })
}

/** @throws BrokerError TOPIC_NOT_FOUND, NOT_LEADER */
export function leaderOf(parts: CallParts, raftGroupId: number): PartitionLeader {
  return replicaOf(parts, raftGroupId).leader()
}

/**
 * Caps `bytesMax`.
 * @param unsentBytes the responses that the caller has not received yet
 * @throws BrokerError INVALID_REQUEST if the request asks for no messages
 */
export function bounded<Request extends { readonly messagesMax: number; readonly bytesMax: number }>(
  request: Request,
  kind: 'fetch' | 'read' | 'lease',
  unsentBytes = 0,
): Request {
  if (request.messagesMax < 1)
    throw new BrokerError('INVALID_REQUEST', `a ${kind} request must ask for at least one message`)
  const bytesMax = Math.min(FETCH_BYTES_MAX, allowedBytes(unsentBytes))
  return request.bytesMax <= bytesMax ? request : { ...request, bytesMax }
}

/** Converts a failure of the database into the retriable STORAGE_FAILED. */
export async function reading<T>(read: () => Promise<T>): Promise<T> {
  try {
    return await read()
  } catch (error) {
    if (error instanceof BrokerError) throw error
    throw new BrokerError('STORAGE_FAILED', `could not read from the database: ${toError(error).message}`, {
      component: 'broker',
      cause: error,
    })
  }
}

/** Like `reading`, for outcomes and tickets. @throws BrokerError STATE_DAMAGED if no repair is possible */
export function readingState<T>(
  { losses }: CallParts,
  { info }: PartitionReplica,
  read: () => Promise<T>,
): Promise<T> {
  return reading(() =>
    read().catch((error: unknown) => {
      const isLost = isDamage(error) && losses.isFinal(info)
      throw isLost ? stateDamaged(info) : error
    }),
  )
}
