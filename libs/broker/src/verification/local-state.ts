import type { RpcRequest, RpcResponse } from '@sluice/contracts'
import { BrokerError, METADATA_GROUP, type ScheduledKey, topicOfScheduleLog } from '@sluice/domain'
import { hashEach, messageOf } from '@sluice/foundation'
import type { IndexedMessage } from '@sluice/partition'
import { isDamage, type Stores } from '@sluice/persistence'
import type { MetadataReplica } from '../metadata/metadata-replica.js'
import type { Vouching } from '../repair/vouching.js'
import type { PartitionReplica } from '../replica/partition-replica.js'
import type { Schedulers } from '../scheduling/schedulers.js'
import { DIGEST_FORMAT, digestsOf, metadataHashes } from './part-digests.js'

const INDEX_WAIT_MS = 2000
const SCHEDULES_PER_PAGE = 10_000

type DigestCall = RpcRequest<'STATE_DIGEST'>
type Hashed = Omit<RpcResponse<'STATE_DIGEST'>, 'appliedIndex'>

interface LocalStateParts {
  readonly replicas: ReadonlyMap<number, PartitionReplica>
  readonly metadata: MetadataReplica
  readonly stores: Pick<Stores, 'scheduledMessages'>
  readonly vouching: Vouching
  readonly schedulers: Pick<Schedulers, 'of'>
}

/** Hashes this broker's replica of a Raft group at a log index, while it continues to apply entries. */
export async function digestState(
  parts: LocalStateParts,
  call: DigestCall,
): Promise<RpcResponse<'STATE_DIGEST'>> {
  const { metadata, replicas } = parts
  if (call.format !== DIGEST_FORMAT)
    throw new BrokerError(
      'UNSUPPORTED_VERSION',
      `this version does not support the digest format ${call.format}`,
    )
  if (call.groupId === (METADATA_GROUP as number)) {
    const digests = await metadata.indexWatch.at(call.index, INDEX_WAIT_MS, () =>
      digestsOf(metadataHashes(metadata.state.snapshot())),
    )
    return { digests, appliedIndex: metadata.appliedIndex }
  }
  const replica = openReplica(replicas, call.groupId)
  const hashed = await replica.indexWatch.at(call.index, INDEX_WAIT_MS, () =>
    parts.vouching
      .read(call.groupId, () => digestPartition(parts, replica, call))
      .catch((error: unknown): Hashed => {
        if (!isDamage(error)) throw error
        return { damage: messageOf(error) }
      }),
  )
  return { ...hashed, appliedIndex: replica.appliedIndex }
}

export function openReplica(
  replicas: ReadonlyMap<number, PartitionReplica>,
  groupId: number,
): PartitionReplica {
  const replica = replicas.get(groupId)
  if (replica === undefined) throw new BrokerError('NOT_LEADER', 'its replica is not open', { outcome: 'no' })
  return replica
}

/** A replica expires its oldest dedup keys by its own clock, so the log determines only those from this offset on. */
export function keysFromOf(replica: PartitionReplica | undefined): number {
  return Math.min(replica?.dedupKeys.firstOffset ?? 0, Number.MAX_SAFE_INTEGER)
}

async function digestPartition(
  parts: LocalStateParts,
  replica: PartitionReplica,
  { keysFrom = 0, schedulesFrom }: DigestCall,
): Promise<Hashed> {
  const { restoreCount, group } = replica
  const isFirstPage = schedulesFrom === undefined
  if (isFirstPage && keysFromOf(replica) > keysFrom) return { keysFrom: keysFromOf(replica) }
  const resident = isFirstPage && replica.committed.capture(keysFrom)
  const schedules = await readSchedules(parts, replica, schedulesFrom ?? [0, 0])
  // A snapshot or a removal may have changed the rows that were read.
  if (schedules === undefined || group.isRestoring || group.isClosed || replica.restoreCount !== restoreCount)
    return {}
  return {
    digests: await digestsOf({ ...resident, schedules: hashEach(schedules.messages) }, replica.info.groupId),
    nextSchedules: schedules.next,
  }
}

async function readSchedules(
  { schedulers, stores }: LocalStateParts,
  replica: PartitionReplica,
  from: ScheduledKey,
): Promise<{ readonly messages: readonly IndexedMessage[]; readonly next?: ScheduledKey } | undefined> {
  if (topicOfScheduleLog(replica.info.topic) === undefined) return { messages: [] }
  const page = { from, until: Number.MAX_SAFE_INTEGER, countMax: SCHEDULES_PER_PAGE }
  return schedulers.of(replica).index.atCurrentEnd(async (state) => {
    const messages = await stores.scheduledMessages.waiting(state, page)
    const last = messages.at(-1)
    if (last === undefined) return { messages }
    const next: ScheduledKey = [last.dueAt, last.sequence + 1]
    // A busy log would never return an empty page to a later request.
    const later = await stores.scheduledMessages.waiting(state, { ...page, from: next, countMax: 1 })
    return later.length === 0 ? { messages } : { messages, next }
  })
}
