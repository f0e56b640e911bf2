import type { RpcRequest, RpcResponse } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { Task } from '@sluice/foundation'
import type { TransactionDescription } from '@sluice/kafka-groups'
import { keyIdOf } from '../../principal-id.js'
import type { GroupParts } from '../groups/group-parts.js'
import { failureOf, KafkaError } from '../kafka-errors.js'

type Parts = Pick<GroupParts, 'coordinators' | 'source' | 'logger'>
type Unfinished = RpcResponse<'ABORT_TRANSACTION'>

const LIST_BYTES_MAX = 2 * 1024 * 1024
const REJECTED = { field: 'transactional_id', outcome: 'no' } as const

/** Why a transaction was not aborted, by the state of its id. */
const OBSTACLES: Readonly<Record<TransactionDescription['state'], string>> = {
  Empty: 'Its producer has not begun a transaction.',
  Ongoing: 'Its open transaction has a different start time.',
  PrepareCommit: 'Its commit is decided, and completes once all its partitions and groups are available.',
  PrepareAbort:
    'Its abort is already decided, and completes once all its partitions and groups are available.',
  CompleteCommit: 'Its latest transaction was committed.',
  CompleteAbort: 'Its latest transaction was already aborted.',
}

/** Serves an operator's RPCs about transactions. Each throws BrokerError NOT_LEADER, also while the group log is loading. */
export class OperatorCalls {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  async unfinished({
    raftGroupId,
    request: { limit, topic },
  }: RpcRequest<'UNFINISHED_TRANSACTIONS'>): Promise<RpcResponse<'UNFINISHED_TRANSACTIONS'>> {
    const coordinator = await this.#parts.coordinators.ofPartition(raftGroupId).catch(throwNotLeader)
    const all = await coordinator.transactions
      .read((table) => table.unfinishedIds().map((id) => table.describe(id)!))
      .catch(throwNotLeader)
    // Until a transaction has partitions, its topics are those of the previous one.
    const matching = all.filter(
      ({ partitions, topics }) => topic === undefined || (partitions.length > 0 && topics.includes(topic)),
    )
    const transactions: Unfinished[] = []
    let sizeBytes = 0
    await new Task('list of unfinished transactions').map(
      matching.sort((a, b) => b.ageMs - a.ageMs).slice(0, limit),
      (description) => {
        if (sizeBytes >= LIST_BYTES_MAX) return
        const view = this.#viewOf(description)
        sizeBytes += Buffer.byteLength(JSON.stringify(view))
        transactions.push(view)
      },
    )
    return { transactions, hasMore: transactions.length < matching.length }
  }

  /** @throws BrokerError TRANSACTION_NOT_FOUND, TRANSACTION_NOT_OPEN; TIMEOUT if the outcome is unknown */
  async abort({
    raftGroupId,
    request: { transactionalId, startedAt },
  }: RpcRequest<'ABORT_TRANSACTION'>): Promise<Unfinished> {
    const { coordinators, logger } = this.#parts
    const { transactions } = await coordinators.ofPartition(raftGroupId).catch(throwNotLeader)
    const confirmed = (): Promise<TransactionDescription | undefined> =>
      transactions.read((table) => table.describe(transactionalId)).catch(throwNotLeader)
    const target = await confirmed()
    if (target?.state !== 'Ongoing' || (startedAt ?? target.startedAt) !== target.startedAt)
      throw rejection(transactionalId, target)
    // The producer may have begun another transaction during the read. The abort is decided in the same turn as this check.
    const isCurrent = transactions.table.describe(transactionalId)?.startedAt === target.startedAt
    const isAborted =
      isCurrent && (await transactions.abort(transactionalId, target).catch(throwUnknownOutcome))
    if (!isAborted) throw rejection(transactionalId, await confirmed())
    logger.info({ transactionalId }, 'aborted a transaction for an operator')
    return this.#viewOf(target)
  }

  /** @throws BrokerError TRANSACTION_NOT_FOUND, TRANSACTION_UNFINISHED; TIMEOUT if the outcome is unknown */
  async free({
    raftGroupId,
    request: { transactionalId },
  }: RpcRequest<'FREE_TRANSACTIONAL_ID'>): Promise<RpcResponse<'FREE_TRANSACTIONAL_ID'>> {
    const { coordinators, logger } = this.#parts
    const { transactions } = await coordinators.ofPartition(raftGroupId).catch(throwNotLeader)
    // A deposed leader fails here, while the request can still be redirected.
    await transactions.read(() => undefined).catch(throwNotLeader)
    const target = transactions.table.describe(transactionalId)
    const isFreed = await transactions.free(transactionalId).catch(throwUnknownOutcome)
    if (target === undefined) throw notFound(transactionalId)
    if (!isFreed)
      throw new BrokerError(
        'TRANSACTION_UNFINISHED',
        `Cannot free ${JSON.stringify(transactionalId)}, because its transaction is in the state ${target.state}. Wait until it has ended${target.state === 'Ongoing' ? ', or abort it' : ''}.`,
        REJECTED,
      )
    logger.info({ transactionalId }, 'freed a transactional id for an operator')
    return { producerId: String(target.producerId), epoch: target.epoch }
  }

  #viewOf(description: TransactionDescription): Unfinished {
    const { transactionalId, state, producerId, epoch, startedAt, ageMs, timeoutMs, partitions, groups } =
      description
    return {
      transactionalId,
      keyId: keyIdOf(description.owner),
      state,
      producerId: String(producerId),
      epoch,
      startedAt,
      ageMs: Math.round(ageMs),
      timeoutMs,
      partitions: partitions.flatMap((id) => this.#parts.source.state.partitionByGroup(id)?.name ?? []),
      groups,
    }
  }
}

function rejection(transactionalId: string, found: TransactionDescription | undefined): BrokerError {
  if (found === undefined) return notFound(transactionalId)
  const name = JSON.stringify(transactionalId)
  return new BrokerError('TRANSACTION_NOT_OPEN', `Cannot abort ${name}. ${OBSTACLES[found.state]}`, REJECTED)
}

function notFound(transactionalId: string): BrokerError {
  const name = JSON.stringify(transactionalId)
  return new BrokerError('TRANSACTION_NOT_FOUND', `There is no transactional id ${name}.`, REJECTED)
}

function throwNotLeader(error: unknown): never {
  if (!(error instanceof KafkaError)) throw error
  throw new BrokerError('NOT_LEADER', error.message, { component: 'broker', outcome: 'no' })
}

function throwUnknownOutcome(error: unknown): never {
  throw new BrokerError('TIMEOUT', `Could not confirm the change: ${failureOf(error).errorMessage}`, {
    component: 'broker',
    outcome: 'unknown',
  })
}
