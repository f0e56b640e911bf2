import type { RpcRequest } from '@sluice/contracts'
import { ErrorCode } from '@sluice/kafka-protocol'
import type { TopicInfo } from '@sluice/metadata'
import type { PartitionLeader } from '../../replica/partition-replica.js'
import type { BatchIntake, Sender } from '../apis/batch-intake.js'
import {
  appendFailureOf,
  type BatchResult,
  discard,
  findProposed,
  isMove,
  isOutOfOrder,
  type Moved,
  type Proposal,
  storeBatch,
} from '../apis/batch-store.js'
import { ProduceBudget, REQUEST_COST } from '../apis/produce-budget.js'
import type { UnsettledBatches } from '../apis/unsettled-batches.js'
import type { KafkaParts } from '../kafka-parts.js'
import type { QueuedBatch } from './forward-queue.js'

type Call = RpcRequest<'FORWARD_BATCHES'>
type Batch = Call['batches'][number]
type Outcome = BatchResult | Moved

interface Parts extends Pick<KafkaParts, 'replicas' | 'topics' | 'reader'> {
  readonly intake: BatchIntake
  readonly unsettled: UnsettledBatches
}

/** The state that the batches of one call share. */
interface Run {
  readonly leader: PartitionLeader
  readonly topic: TopicInfo
  readonly index: number
  readonly sender: Sender
  /** Once a batch has to be sent again, no later one may be proposed. A transfer can be abandoned at any time. */
  hasMoved: boolean
}

const ACKS = { none: 0, one: 1, all: -1 } as const
const MOVED: Moved = { isMoved: true }

export function toForwarded({ records, acks, producer, proposal }: QueuedBatch): Batch {
  const name = acks === ACKS.all ? 'all' : acks === ACKS.one ? 'one' : 'none'
  return { ...producer, alias: producer.alias?.toString(), acks: name, proposal, records }
}

/** Stores forwarded batches on their leader. The forwarding broker has authorised them, and charged the request's budget. */
export class ForwardedBatches {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  async store({ raftGroupId, client, batches }: Call): Promise<readonly Outcome[]> {
    const replica = this.#parts.replicas.get(raftGroupId)
    const topic = replica && this.#parts.topics.named(replica.info.topic)
    const index = topic?.partitions.findIndex(({ groupId }) => groupId === raftGroupId) ?? -1
    if (replica?.isLeading !== true || topic === undefined || index < 0) return []
    const sender = {
      client,
      budget: new ProduceBudget({ topicData: [] }, REQUEST_COST.max),
      signal: undefined,
    }
    const run: Run = { leader: replica.leader(), topic, index, sender, hasMoved: false }
    const outcomes: Promise<Outcome>[] = []
    for (const batch of batches) {
      if (run.hasMoved) break
      const { outcome } =
        (batch.proposal && (await this.#recognise(run, batch, batch.proposal))) ??
        (await this.#propose(run, batch))
      outcomes.push(
        outcome.then((settled) => {
          run.hasMoved ||= 'isMoved' in settled
          return settled
        }),
      )
    }
    return Promise.all(outcomes)
  }

  /** Returns `undefined` if the earlier proposal was never committed. */
  async #recognise(
    run: Run,
    { acks }: Batch,
    proposal: Proposal,
  ): Promise<{ readonly outcome: Promise<Outcome> } | undefined> {
    const { leader } = run
    const { replica } = leader
    const outcomeOf = (error: unknown): Outcome => (isMove(error, leader) ? MOVED : appendFailureOf(error))
    // A deposed leader does not have the entries of later terms.
    if (!leader.isCurrent || replica.term <= proposal.term) return stop(run)
    try {
      const stored = await findProposed(this.#parts.reader, replica, proposal)
      if (stored === undefined) return undefined
      const confirmed = acks === 'all' ? replica.inSync.confirm() : Promise.resolve()
      return { outcome: confirmed.then(() => stored, outcomeOf) }
    } catch (error) {
      return isMove(error, leader) ? stop(run) : { outcome: Promise.resolve(appendFailureOf(error)) }
    }
  }

  /** Resolves as soon as the batch is proposed or rejected. */
  async #propose(run: Run, batch: Batch): Promise<{ readonly outcome: Promise<Outcome> }> {
    const { intake, unsettled, reader } = this.#parts
    const { leader, topic, index, sender } = run
    const { records, transactionalId, principal } = batch
    const writer = {
      transactionalId,
      principal,
      alias: batch.alias === undefined ? undefined : BigInt(batch.alias),
    }
    const open = unsettled.add(topic.name, index, records, writer)
    const converted = await intake.convert(records, topic, leader.replica, sender, writer)
    if ('errorCode' in converted) {
      open?.settle(converted.errorCode)
      return { outcome: Promise.resolve(converted) }
    }
    if (run.hasMoved || !leader.isCurrent) {
      discard(converted)
      return stop(run)
    }
    // Either broker may have rejected an earlier batch, which the producer will retry.
    const firstSequence = open && Math.min(open.firstSequence, batch.firstSequence ?? Infinity)
    const write = { topic, acks: ACKS[batch.acks], producer: { ...writer, firstSequence } }
    const outcome = storeBatch(reader, leader, converted, write).then((settled) => {
      if (run.hasMoved && isOutOfOrder(settled)) return MOVED
      if (!('isMoved' in settled)) open?.settle('errorCode' in settled ? settled.errorCode : ErrorCode.NONE)
      return settled
    })
    return { outcome }
  }
}

function stop(run: Run): { readonly outcome: Promise<Outcome> } {
  run.hasMoved = true
  return { outcome: Promise.resolve(MOVED) }
}
