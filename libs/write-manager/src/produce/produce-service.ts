import type { ProduceRequest } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import type { BatchAccumulators } from './batching/batch-accumulators.js'
import type { TracedBatches } from './batching/traced-batches.js'
import { findAged } from './dedup/aged-request.js'
import { DedupKeyGuard } from './dedup/dedup-key-guard.js'
import { deduplicate } from './dedup/deduplication.js'
import type { Lookups } from './dedup/key-lookup.js'
import { MissingGroups } from './dedup/missing-groups.js'
import { type LogReads, withFirstIds, withOriginalDelays } from './dedup/original-delays.js'
import { withOriginalTimestamps } from './dedup/original-timestamps.js'
import { MessagePartitioner, type PartLimits } from './message-partitioner.js'
import type { PartWrite, PlacedPart, PublishContext, StoredPart } from './part.js'
import { PartitionChooser } from './partition-chooser.js'
import { PlacementQueue } from './placement-queue.js'
import { type PublishResult, respond } from './publish-result.js'
import { withJobId } from './published.js'
import type { RequestIdentity } from './request-identity.js'
import { type PredecessorWait, RequestOrder } from './request-order.js'
import { RequestValidator, type ValidatorParts } from './request-validator.js'
import { type SourceServices, storeFromSource } from './source-request.js'
import { mayHaveUnsharedKeys, storeUnlessUnshared } from './stored/unshared-keys.js'

interface ProduceServiceParts extends ValidatorParts {
  readonly accumulators: BatchAccumulators
  readonly client: Lookups['client'] & LogReads['client'] & SourceServices['client']
  readonly limits: ValidatorParts['limits'] & PartLimits & { readonly produceTimeoutMs: number }
  /** If absent, requests are not traced. */
  readonly traced?: Pick<TracedBatches, 'note'> | undefined
}

type Writes = ReturnType<typeof deduplicate>

export class ProduceService {
  readonly chooser = new PartitionChooser()
  readonly missingGroups: MissingGroups
  readonly #order = new RequestOrder()
  readonly #placements = new PlacementQueue()
  readonly #validator: RequestValidator
  readonly #partitioner: MessagePartitioner
  readonly #services: ProduceServiceParts & Lookups & SourceServices

  constructor(parts: ProduceServiceParts) {
    const { client, clock, limits, accumulators } = parts
    const timeoutMs = limits.produceTimeoutMs
    this.missingGroups = new MissingGroups(parts)
    this.#validator = new RequestValidator(parts)
    this.#partitioner = new MessagePartitioner(this.chooser, limits, accumulators)
    this.#services = { ...parts, timeoutMs, guard: new DedupKeyGuard({ client, clock, timeoutMs }) }
  }

  /**
   * Publishes a request's messages, and resolves once every message is stored, by this request or by an earlier attempt
   * of it. A message is stored when a quorum of its partition's replicas has it, or when the leader has it if the
   * request or the topic has `acks: leader`.
   * @throws BrokerError TOPIC_NOT_FOUND, PRODUCER_NOT_FOUND, PRODUCER_TOPIC_MISMATCH, PARTITION_NOT_FOUND,
   * MESSAGE_TOO_LARGE, OUT_OF_ORDER, OVERLOADED or NO_QUORUM if nothing is stored; TIMEOUT with outcome
   * `unknown` if messages may be stored. If only some messages are stored, the error says which.
   */
  publish(request: ProduceRequest, identity: RequestIdentity): Promise<PublishResult> {
    const published = this.#runStages(request, identity, this.#order.predecessorWait(request))
    this.#order.remember(request, identity, published)
    return published.then((result) =>
      result.messages.some(({ duplicate }) => duplicate) ? this.#withOriginals(request, result) : result,
    )
  }

  /**
   * The stages of a publish: admit, validate, write and respond. Plain requests reach a partition in the order of their
   * arrival, so a request must not `await` anything before it is queued unless it has to.
   *
   * The stages run again if they chose a partition that no longer takes messages. A topic shrinks by one partition at a
   * time, so this repeats while the topic changes, until the request's timeout.
   */
  async #runStages(
    request: ProduceRequest,
    sent: RequestIdentity,
    wait: PredecessorWait,
  ): Promise<PublishResult> {
    const { metadata, clock, timeoutMs } = this.#services
    const deadline = clock.monotonic() + timeoutMs
    for (let isFirst = true; ; isFirst = false) {
      const admitted = this.#validator.admit(request, sent)
      const identity = admitted instanceof Promise ? await admitted : admitted
      const topic = metadata.state.topic(request.topic)
      try {
        const validated = this.#validator.validate(request, identity)
        const context = validated instanceof Promise ? await validated : validated
        const writes = this.#write(context, wait)
        return await respond(context, writes instanceof Promise ? await writes : writes)
      } catch (error) {
        if (!isClosed(error) || request.messages.some(({ partition }) => partition !== undefined)) throw error
        await this.#validator.refresh()
        const hasChanged = metadata.state.topic(request.topic) !== topic
        if (!isFirst && (!hasChanged || clock.monotonic() >= deadline)) throw error
      }
    }
  }

  /** Places, deduplicates and stores a request's messages. */
  #write(context: PublishContext, wait: PredecessorWait): Writes {
    return isSpecial(context)
      ? this.#storeSpecial(context, wait)
      : this.#placements.run(context.request, this.#partitioner.placeInSteps(context), (parts) =>
          this.#storeInOrder(context, parts, wait),
        )
  }

  /** A pipelined request waits only now, so that its records are prepared while the previous request is being stored. */
  #storeInOrder(context: PublishContext, parts: readonly PlacedPart[], wait: PredecessorWait): Writes {
    if (wait !== undefined) return wait().then(() => this.#storeInOrder(context, parts, undefined))
    return deduplicate(context, parts, (part) => this.#store(context, part), this.#services)
  }

  /** Queues a part synchronously, so that each partition keeps the request's order. */
  #store({ acks }: PublishContext, part: PlacedPart): Promise<StoredPart> {
    const { partition, records, sizeBytes, identity } = part
    const { accumulators, traced } = this.#services
    traced?.note(identity.id)
    const stored = accumulators.to(partition).add(records, sizeBytes, identity, acks)
    return stored.then(({ baseOffset, durability, earlierAt, logAppendTime }) => ({
      partition,
      baseOffset,
      durability,
      earlierAt,
      logAppendTime,
    }))
  }

  /** Completes the response of duplicates. A pipelined request does not wait for this lookup. */
  async #withOriginals(
    request: ProduceRequest,
    { messages, durability }: PublishResult,
  ): Promise<PublishResult> {
    const { state } = this.#services.metadata
    const dated = await withOriginalTimestamps(messages, request, state, this.#services)
    const delayed = await withOriginalDelays(dated, request, state, this.#services)
    const originals = await withFirstIds(delayed, request, state, this.#services)
    return { messages: originals.map(withJobId), durability }
  }

  /** Places, deduplicates and stores a request that has timestamps out of bounds, a source, or possibly unshared keys. */
  async #storeSpecial(context: PublishContext, wait: PredecessorWait): Promise<readonly PartWrite[]> {
    if (context.timestampRejection !== undefined)
      return findAged(context, () => this.#partitioner.place(context), this.#services)
    if (context.request.source !== undefined) {
      await wait?.()
      return storeFromSource(context, this.#services)
    }
    return storeUnlessUnshared(context, this.#partitioner, this.#services, async (parts) =>
      this.#storeInOrder(context, parts, wait),
    )
  }
}

function isSpecial(context: PublishContext): boolean {
  return (
    context.timestampRejection !== undefined ||
    context.request.source !== undefined ||
    mayHaveUnsharedKeys(context)
  )
}

/** Returns whether nothing was stored because a partition is closed or has been deleted, possibly with its topic. */
function isClosed(error: unknown): boolean {
  if (!(error instanceof BrokerError) || error.outcome !== 'no') return false
  return error.code === 'PARTITION_CLOSED' || error.code === 'TOPIC_NOT_FOUND'
}
