import { BrokerError, offsetsIn, readBatchHeader } from '@sluice/domain'
import { freeBuffer } from '@sluice/foundation'
import { ErrorCode } from '@sluice/kafka-protocol'
import type { TopicInfo } from '@sluice/metadata'
import type { StrictSequence } from '@sluice/partition'
import type { PartitionReader } from '../../delivery/reading/partition-reader.js'
import { storedAppendTime } from '../../delivery/reading/stored-append-time.js'
import type { ProduceResult } from '../../replica/partition-appends.js'
import type { PartitionLeader, PartitionReplica } from '../../replica/partition-replica.js'
import { type Failure, failureOf, KafkaError } from '../kafka-errors.js'
import type { Converted } from './batch-intake.js'
import { checkRetry, isRetry } from './retry-check.js'

export interface Stored {
  readonly baseOffset: number
  readonly logStartOffset: number
  readonly logAppendTimeMs: number
}

export type BatchResult = Stored | Failure

/** Identifies a batch without a sequence number: a leader assigns each offset only once in its term. */
export interface Proposal {
  readonly baseOffset: number
  readonly term: number
}

/** The leadership ended, or is being transferred, before the batch was known to be committed. */
export interface Moved {
  readonly isMoved: true
  /** Set if the batch may be committed, and has no sequence number by which the next leader would recognise it. */
  readonly proposal?: Proposal | undefined
}

export interface Write {
  readonly topic: TopicInfo
  readonly acks: number
  readonly producer: StrictSequence
}

export const NOT_LEADER: Failure = {
  errorCode: ErrorCode.NOT_LEADER_OR_FOLLOWER,
  errorMessage: 'This broker does not lead the partition.',
}

/** Proposes a batch synchronously, and resolves once it is as durable as `acks` and the topic demand. Frees the batch. */
export async function storeBatch(
  reader: PartitionReader,
  leader: PartitionLeader,
  converted: Converted,
  write: Write,
): Promise<BatchResult | Moved> {
  let proposal: Proposal | undefined
  try {
    const { producerId, producerEpoch, baseSequence } = readBatchHeader(converted.stored)
    if (producerId < 0n) proposal = { baseOffset: leader.projection.nextOffset, term: leader.replica.term }
    else if (baseSequence < 0 || producerEpoch < 0)
      throw new KafkaError(
        ErrorCode.INVALID_RECORD,
        'A batch with a producer id needs an epoch and a sequence number.',
      )
    return await append(reader, leader, converted, write)
  } catch (error) {
    if (!isMove(error, leader)) return appendFailureOf(error)
    return { isMoved: true, proposal: error.outcome === 'no' ? undefined : proposal }
  } finally {
    discard(converted)
  }
}

export function discard({ stored, release }: Converted): void {
  freeBuffer(stored)
  release?.()
}

/**
 * Returns the position of a batch that an earlier leader proposed, or `undefined` if it was never committed.
 * @param replica must lead in a later term, so that it has applied every entry of the proposal's term
 * @throws KafkaError REQUEST_TIMED_OUT if the offset has been deleted since
 */
export async function findProposed(
  reader: PartitionReader,
  replica: PartitionReplica,
  { baseOffset, term }: Proposal,
): Promise<Stored | undefined> {
  if (baseOffset >= replica.nextOffset) return undefined
  const bounds = { messagesMax: 1, bytesMax: 1, isWhole: true, readsUncommitted: true }
  const range = baseOffset < replica.logStart ? undefined : await reader.read(replica, baseOffset, bounds)
  const batch = range?.batches.find((one) => offsetsIn(one, baseOffset, baseOffset + 1).length > 0)
  if (batch === undefined)
    throw new KafkaError(
      ErrorCode.REQUEST_TIMED_OUT,
      'Cannot tell whether the previous leader stored the batch.',
    )
  if (readBatchHeader(batch).leaderEpoch !== term) return undefined
  return storedAt(replica, baseOffset, await storedAppendTime(reader, replica, baseOffset))
}

/** NOT_ENOUGH_REPLICAS tells a producer that the batch was not stored, and that it should retry. */
export function appendFailureOf(error: unknown): Failure {
  const failure = failureOf(error)
  if (!(error instanceof BrokerError)) return failure
  if (error.code === 'OVERLOADED') return { ...failure, errorCode: ErrorCode.NOT_ENOUGH_REPLICAS }
  // The checksum was correct, so sending the same bytes again cannot help.
  return error.code === 'CORRUPT_BATCH' ? { ...failure, errorCode: ErrorCode.INVALID_RECORD } : failure
}

/** After a batch has moved, this is the old leader's verdict on the producer's next one, and must not reach the producer. */
export function isOutOfOrder(outcome: BatchResult | Moved): boolean {
  return 'errorCode' in outcome && outcome.errorCode === ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
}

/** The wait for `min.insync.replicas` reports the end of a term as a timeout. */
export function isMove(error: unknown, leader: PartitionLeader): error is BrokerError {
  if (!(error instanceof BrokerError)) return false
  return error.code === 'NOT_LEADER' || (error.code === 'TIMEOUT' && !leader.isCurrent)
}

async function append(
  reader: PartitionReader,
  { replica, appends }: PartitionLeader,
  converted: Converted,
  { topic, acks, producer }: Write,
): Promise<Stored> {
  const batch = converted.stored
  const durability = acks === 1 ? topic.settings.acks : 'quorum'
  const commit = async (): Promise<ProduceResult> => {
    const isCompared = isRetry(replica, readBatchHeader(batch), producer)
    const committing = appends.produce(batch, durability, producer)
    if (!isCompared) freeBuffer(batch)
    const result = (await committing) as ProduceResult
    if (result.duplicate) await checkRetry(reader, replica, batch, result.baseOffset)
    // Other topics must not wait for this one's min.insync.replicas.
    discard(converted)
    return result
  }
  const { baseOffset, duplicate, logAppendTime } = await (acks === -1
    ? replica.inSync.guard(commit)
    : commit())
  const time = duplicate ? await storedAppendTime(reader, replica, baseOffset) : logAppendTime
  return storedAt(replica, baseOffset, time)
}

function storedAt(
  { logStart }: PartitionReplica,
  baseOffset: number,
  appendTime: number | undefined,
): Stored {
  return { baseOffset, logStartOffset: logStart, logAppendTimeMs: appendTime ?? -1 }
}
