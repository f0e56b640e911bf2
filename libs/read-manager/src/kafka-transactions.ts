import type { MetadataFollower, PartitionClient } from '@sluice/broker-client'
import { groupLogPartitionOf, type ResponseOf, type RpcRequest, type RpcResponse } from '@sluice/contracts'
import { BrokerError, GROUP_LOG, type GroupId } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import type { Logger } from 'pino'
import { durationText } from './stats/problems/amount-text.js'
import type { ClusterStats } from './stats/cluster-stats.js'

interface Parts {
  readonly metadata: Pick<MetadataFollower, 'state' | 'refresh' | 'propose'>
  readonly partitions: Pick<
    PartitionClient,
    'unfinishedTransactions' | 'abortTransaction' | 'freeTransactionalId'
  >
  readonly stats: Pick<ClusterStats, 'heldPartitions'>
  readonly clock: Clock
  readonly logger: Logger
  readonly timeoutMs: number
}

type Listing = Omit<ResponseOf<'listTransactions'>, 'status' | 'message'>
type Transaction = Omit<ResponseOf<'abortTransaction'>, 'status' | 'message'>
type FreedId = Omit<ResponseOf<'freeTransactionalId'>, 'status' | 'message'>

interface AuditNote {
  readonly kind: 'note-aborted-transaction' | 'note-freed-id'
  readonly reason: string
  readonly by: string
}

/** The timeout is short, so that an unavailable coordinator does not hide the transactions of the others. */
const LIST_TIME = { timeoutMs: 2000 }
const AUDITED_ID_LENGTH_MAX = 200

/** Lists and aborts the transactions of Kafka producers, and frees their ids, through their coordinators. */
export class KafkaTransactions {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** @throws BrokerError TOPIC_NOT_FOUND */
  async list(query: RpcRequest<'UNFINISHED_TRANSACTIONS'>['request']): Promise<Listing> {
    const { metadata, partitions, stats } = this.#parts
    const { topic, limit } = query
    await metadata.refresh()
    const { state } = metadata
    if (topic !== undefined && state.topic(topic) === undefined)
      throw new BrokerError('TOPIC_NOT_FOUND', `Topic ${topic} does not exist.`, {
        field: 'topic',
        outcome: 'no',
      })
    const logs = state.partitionsOf(GROUP_LOG)
    const [held, results] = await Promise.all([
      logs.length === 0 ? [] : stats.heldPartitions(),
      Promise.allSettled(
        logs.map(({ groupId }) => partitions.unfinishedTransactions(groupId, query, LIST_TIME)),
      ),
    ])
    const lists = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
    const all = lists.flatMap(({ transactions }) => transactions).sort((a, b) => b.ageMs - a.ageMs)
    return {
      transactions: all.slice(0, limit).map((one) => ({ ...viewOf(one), state: one.state })),
      has_more: all.length > limit || lists.some(({ hasMore }) => hasMore),
      held_partitions: held
        .filter(({ info }) => topic === undefined || info.topic === topic)
        .map((one) => ({
          partition: one.info.name,
          stable_offset: one.offset,
          message_count: one.messageCount,
          transactional_id: one.transactionalId,
          ...(one.keyId !== undefined && { key_id: one.keyId }),
          age_ms: one.ageMs,
          timeout_ms: one.timeoutMs,
        })),
      ...(lists.length < logs.length && { incomplete: true }),
    }
  }

  /** @throws BrokerError TRANSACTION_NOT_FOUND, TRANSACTION_NOT_OPEN */
  async abort(request: RpcRequest<'ABORT_TRANSACTION'>['request'], by: string): Promise<Transaction> {
    const { partitions, timeoutMs } = this.#parts
    const { transactionalId } = request
    const log = await this.#logOf(transactionalId)
    const aborted = await partitions.abortTransaction(log, request, { timeoutMs })
    const reason = `aborted ${auditedName(transactionalId)} after ${durationText(aborted.ageMs)}`
    await this.#audit({ kind: 'note-aborted-transaction', reason, by })
    return viewOf(aborted)
  }

  /** @throws BrokerError TRANSACTION_NOT_FOUND, TRANSACTION_UNFINISHED */
  async free(transactionalId: string, by: string): Promise<FreedId> {
    const { partitions, timeoutMs } = this.#parts
    const log = await this.#logOf(transactionalId)
    const { producerId, epoch } = await partitions.freeTransactionalId(
      log,
      { transactionalId },
      { timeoutMs },
    )
    await this.#audit({ kind: 'note-freed-id', reason: `freed ${auditedName(transactionalId)}`, by })
    return { transactional_id: transactionalId, producer_id: producerId, producer_epoch: epoch }
  }

  /** Returns the partition of the group log that has an id. */
  async #logOf(transactionalId: string): Promise<GroupId> {
    const { metadata } = this.#parts
    await metadata.refresh()
    const log = groupLogPartitionOf(transactionalId, metadata.state.partitionsOf(GROUP_LOG))
    if (log !== undefined) return log.groupId
    const name = JSON.stringify(transactionalId)
    throw new BrokerError('TRANSACTION_NOT_FOUND', `There is no transactional id ${name}.`, {
      field: 'transactional_id',
      outcome: 'no',
    })
  }

  async #audit(note: AuditNote): Promise<void> {
    const { metadata, clock, logger, timeoutMs } = this.#parts
    await metadata
      .propose({ ...note, at: clock.now() }, { timeoutMs, retriable: false })
      .catch((err: unknown) => logger.warn({ err, ...note }, 'could not record an event in the audit trail'))
  }
}

/** JSON escapes control characters, which PostgreSQL and terminals must not receive. */
function auditedName(transactionalId: string): string {
  return JSON.stringify(transactionalId).slice(0, AUDITED_ID_LENGTH_MAX).toWellFormed()
}

function viewOf(transaction: RpcResponse<'ABORT_TRANSACTION'>): Transaction {
  return {
    transactional_id: transaction.transactionalId,
    ...(transaction.keyId !== undefined && { key_id: transaction.keyId }),
    producer_id: transaction.producerId,
    producer_epoch: transaction.epoch,
    started_at: new Date(transaction.startedAt).toISOString(),
    age_ms: transaction.ageMs,
    timeout_ms: transaction.timeoutMs,
    partitions: transaction.partitions,
    groups: transaction.groups,
  }
}
