import {
  type ArrivalsResponse,
  type ArrivalsRequest,
  decodeArrivalsResponse,
  decodeFetchResponse,
  decodeHeldRanges,
  decodeIsEmptyResponse,
  type DeadBacklog,
  decodeJson,
  encodeResolveDeadCall,
  type LeaseCounts,
  type ResolveDeadOutcome,
  type ResolveDeadRequest,
  decodeLeaseResponse,
  decodeOffsetsResponse,
  decodePosition,
  decodePositionResponse,
  decodeProduceResponse,
  decodeRanges,
  decodeResolveKeysResponse,
  encodeArrivalsCall,
  encodeAwaitCall,
  encodeAwaitLeaseCall,
  encodeFetchCall,
  encodeHeldCall,
  encodeIsEmptyCall,
  encodeLeaseCall,
  encodeLeaseChosenCall,
  encodeMemberCall,
  encodeOffsetsCall,
  encodeProduceCall,
  encodeReadCall,
  encodeReleaseCall,
  encodeResolveKeysCall,
  encodeSeekCall,
  encodeSettleCall,
  encodeTimeOffsetCall,
  encodeTracedBatch,
  encodeTrimCall,
  type FetchResponse,
  type FetchRequest,
  type HeldRange,
  type HeldRequest,
  type IsEmptyResponse,
  type IsEmptyRequest,
  type LeaseResponse,
  type LeaseChosenRequest,
  type LeasedRange,
  type LeaseRequest,
  type MemberCall,
  type MembersResponse,
  type OffsetsResponse,
  type PositionResponse,
  type ProduceResponse,
  type ReadRequest,
  type ReleaseRequest,
  type RepeatedResponse,
  RpcMethod,
  type SeekTarget,
  type SettleRequest,
  type TracedBatch,
} from '@sluice/contracts'
import { BrokerError, type Durability, type GroupId, type KeyOutcome } from '@sluice/domain'
import type { Clock, Random } from '@sluice/foundation'
import type { BrokerAddress } from './broker-address.js'
import type { BrokerLinks } from './broker-links.js'
import { GroupLeader } from './group-leader.js'
import type { MetadataFollower } from './metadata-follower.js'

export interface CallTime {
  /** The timeout for all attempts together, in milliseconds. */
  readonly timeoutMs: number
}

export interface ProduceOptions extends CallTime {
  /**
   * When the batch is acknowledged: with `quorum`, the default, once a majority of replicas has it on disk; with
   * `leader`, possibly as soon as the partition's leader has. `leader` requires every broker to support the feature
   * level `LEADER_ACKS_LEVEL`.
   */
  readonly acks?: Durability
}

export interface FetchTime extends CallTime {
  /**
   * Whether the client still waits for the messages. Checked before each attempt, so that a stale retry cannot overtake
   * a later request.
   */
  readonly isWanted?: () => Promise<boolean>
}

/** The time that is added to a long poll's wait time to get the request's timeout, in milliseconds. */
const AWAIT_SLACK_MS = 2000
const ANNOUNCE_MS = 1000

/**
 * Sends requests to partition leaders, follows leader changes, and retries until the deadline. Every request is safe to
 * retry: a batch carries its sequence number, and a fetch or a seek carries its request id.
 */
export class PartitionClient {
  readonly #metadata: MetadataFollower
  readonly #parts: { readonly links: BrokerLinks; readonly clock: Clock; readonly random: Random }
  readonly #leaders = new Map<number, GroupLeader>()

  constructor(
    metadata: MetadataFollower,
    parts: { readonly links: BrokerLinks; readonly clock: Clock; readonly random: Random },
  ) {
    this.#metadata = metadata
    this.#parts = parts
    metadata.onChange((changes) => {
      if (changes === undefined) {
        for (const groupId of this.#leaders.keys())
          if (metadata.state.partitionByGroup(groupId) === undefined) this.#leaders.delete(groupId)
      } else {
        for (const { removed } of changes)
          for (const removal of removed)
            if (removal.kind === 'partition') this.#leaders.delete(removal.groupId)
      }
    })
  }

  /**
   * Appends a record batch to a partition. The batch carries its producer id, epoch and sequence number, and is not
   * modified.
   * @throws BrokerError TIMEOUT if the batch may be stored. After NO_QUORUM and other errors it is not stored.
   */
  async produce(
    groupId: GroupId,
    batch: Uint8Array,
    { timeoutMs, acks = 'quorum' }: ProduceOptions,
  ): Promise<ProduceResponse | RepeatedResponse> {
    const response = await this.#leader(groupId).call({
      method: acks === 'leader' ? RpcMethod.PRODUCE_TO_LEADER : RpcMethod.PRODUCE,
      payload: encodeProduceCall({ groupId, batch }),
      timeoutMs,
      repeatable: true,
      kind: 'change',
    })
    return decodeProduceResponse(response)
  }

  /**
   * Tells a partition's leader, before a batch is produced, which of the batch's messages belong to distributed traces.
   * Failures are ignored, such as the error from a broker that does not support tracing.
   */
  announceTraces(groupId: GroupId, batch: TracedBatch): void {
    const call = { method: RpcMethod.TRACED_BATCH, payload: encodeTracedBatch(batch) }
    void this.#leader(groupId)
      .call({ ...call, timeoutMs: ANNOUNCE_MS, repeatable: false, kind: 'question' })
      .catch(() => undefined)
  }

  /**
   * Fetches a consumer's next messages. After a failure with outcome `unknown`, a retry of the same request returns the
   * same messages.
   * @throws BrokerError MANAGER_UNAVAILABLE when `isWanted` returned false
   */
  async fetch(
    groupId: GroupId,
    wish: FetchRequest,
    { timeoutMs, isWanted }: FetchTime,
  ): Promise<FetchResponse> {
    const response = await this.#leader(groupId).call({
      method: RpcMethod.FETCH,
      payload: encodeFetchCall({ groupId, ...wish }),
      timeoutMs,
      isWanted,
      repeatable: true,
      kind: 'question',
    })
    return decodeFetchResponse(response)
  }

  /**
   * Checks whether a partition has no messages for a consumer to fetch.
   * @throws BrokerError UNSUPPORTED_VERSION from a 0.2.0 broker
   */
  async isEmpty(
    groupId: GroupId,
    request: IsEmptyRequest,
    { timeoutMs }: CallTime,
  ): Promise<IsEmptyResponse> {
    const response = await this.#leader(groupId).call({
      method: RpcMethod.IS_EMPTY,
      payload: encodeIsEmptyCall({ groupId, ...request }),
      timeoutMs,
      repeatable: true,
      kind: 'question',
    })
    return decodeIsEmptyResponse(response)
  }

  /**
   * Reads messages from an offset, without moving any consumer's cursor. The result is empty at the end of the
   * partition.
   */
  async read(groupId: GroupId, request: ReadRequest, { timeoutMs }: CallTime): Promise<FetchResponse> {
    const response = await this.#leader(groupId).call({
      method: RpcMethod.READ,
      payload: encodeReadCall({ groupId, ...request }),
      timeoutMs,
      repeatable: true,
      kind: 'question',
    })
    return decodeFetchResponse(response)
  }

  /**
   * Finds out whether a partition has stored messages with these idempotency keys. The keys that it has not stored are
   * fenced: the partition rejects them from then on.
   * @throws BrokerError TIMEOUT, NO_QUORUM and others, when the outcome remains unknown
   */
  async resolveKeys(
    groupId: GroupId,
    ids: readonly string[],
    { timeoutMs }: CallTime,
  ): Promise<readonly KeyOutcome[]> {
    const response = await this.#leader(groupId).call({
      method: RpcMethod.RESOLVE_KEYS,
      payload: encodeResolveKeysCall({ groupId, ids }),
      timeoutMs,
      repeatable: true,
      kind: 'question',
    })
    return decodeResolveKeysResponse(response)
  }

  /**
   * Looks up messages in a partition by the hashes of their deduplication keys. For each hash, an outcome other than
   * `stored` means that the partition has no such message.
   */
  async findDedupKeys(
    groupId: GroupId,
    keyHashes: readonly string[],
    { timeoutMs }: CallTime,
  ): Promise<readonly KeyOutcome[]> {
    const response = await this.#leader(groupId).call({
      method: RpcMethod.FIND_DEDUP_KEYS,
      payload: encodeResolveKeysCall({ groupId, ids: keyHashes }),
      timeoutMs,
      repeatable: true,
      kind: 'question',
    })
    return decodeResolveKeysResponse(response)
  }

  /**
   * Leases the next available messages to a consumer with per-message acknowledgement. After a failure with outcome
   * `unknown`, a retry of the same request releases the earlier leases and leases again.
   * @throws BrokerError MANAGER_UNAVAILABLE when `isWanted` returned false
   */
  async lease(
    groupId: GroupId,
    request: LeaseRequest,
    { timeoutMs, isWanted }: FetchTime,
  ): Promise<LeaseResponse> {
    const response = await this.#leader(groupId).call({
      method: RpcMethod.LEASE,
      payload: encodeLeaseCall({ groupId, ...request }),
      timeoutMs,
      isWanted,
      repeatable: true,
      kind: 'question',
    })
    return decodeLeaseResponse(response)
  }

  /**
   * Returns the timestamps and arrival times of the messages that are available to a timestamp-ordered consumer. Leases
   * from an earlier attempt of the same request are released.
   */
  async arrivals(
    groupId: GroupId,
    request: ArrivalsRequest,
    { timeoutMs, isWanted }: FetchTime,
  ): Promise<ArrivalsResponse> {
    const response = await this.#leader(groupId).call({
      method: RpcMethod.ARRIVALS,
      payload: encodeArrivalsCall({ groupId, ...request }),
      timeoutMs,
      isWanted,
      repeatable: true,
      kind: 'question',
    })
    return decodeArrivalsResponse(response)
  }

  /**
   * Leases specific messages of a partition, chosen by offset, to a consumer. Messages that another request has leased
   * meanwhile are omitted.
   */
  async leaseChosen(
    groupId: GroupId,
    request: LeaseChosenRequest,
    { timeoutMs, isWanted }: FetchTime,
  ): Promise<LeaseResponse> {
    const response = await this.#leader(groupId).call({
      method: RpcMethod.LEASE_CHOSEN,
      payload: encodeLeaseChosenCall({ groupId, ...request }),
      timeoutMs,
      isWanted,
      repeatable: true,
      kind: 'question',
    })
    return decodeLeaseResponse(response)
  }

  /**
   * Acks, nacks, releases or extends the leases of messages in a partition. Returns the messages that could not be
   * settled: those that are unacknowledged, but no longer leased to the consume request that received them.
   */
  async settle(
    groupId: GroupId,
    request: SettleRequest,
    { timeoutMs }: CallTime,
  ): Promise<readonly LeasedRange[]> {
    const response = await this.#leader(groupId).call({
      method: RpcMethod.SETTLE,
      payload: encodeSettleCall({ groupId, ...request }),
      timeoutMs,
      repeatable: true,
      kind: 'change',
    })
    return decodeRanges(response)
  }

  /**
   * Leases the messages that have used up their delivery attempts, so that they can be moved to the dead-letter topic.
   * @throws BrokerError UNSUPPORTED_VERSION from a broker of version 0.3.0
   */
  async leaseDead(groupId: GroupId, request: LeaseRequest, { timeoutMs }: CallTime): Promise<LeaseResponse> {
    const response = await this.#leader(groupId).call({
      method: RpcMethod.LEASE_DEAD,
      payload: encodeLeaseCall({ groupId, ...request }),
      timeoutMs,
      repeatable: true,
      kind: 'question',
    })
    return decodeLeaseResponse(response)
  }

  /**
   * Asks every broker which partitions and consumers have messages that are waiting to be moved to a dead-letter topic.
   * Brokers that fail, or are too old to support the request, are skipped.
   */
  async findDead({ timeoutMs }: CallTime): Promise<readonly DeadBacklog[]> {
    const responses = await Promise.allSettled(
      this.#metadata.state.brokers().map(async ({ id }) => {
        const address = this.#metadata.addressOf(id)
        if (address === undefined) return []
        const link = this.#parts.links.to(address)
        return decodeJson(
          await link.request(RpcMethod.FIND_DEAD, new Uint8Array(0), { timeoutMs }),
        ) as DeadBacklog[]
      }),
    )
    return responses.flatMap((response) => (response.status === 'fulfilled' ? response.value : []))
  }

  /**
   * Redrives or discards one consumer's dead-lettered messages in the partition that they came from. Requires the
   * feature level `DELIVERY_STATES_LEVEL`.
   * @returns one outcome for each offset
   */
  async resolveDead(
    groupId: GroupId,
    request: ResolveDeadRequest,
    { timeoutMs }: CallTime,
  ): Promise<readonly ResolveDeadOutcome[]> {
    const response = await this.#leader(groupId).call({
      method: RpcMethod.RESOLVE_DEAD,
      payload: encodeResolveDeadCall({ groupId, ...request }),
      timeoutMs,
      repeatable: true,
      kind: 'change',
    })
    return decodeJson(response) as ResolveDeadOutcome[]
  }

  /**
   * Counts a consumer's unacknowledged messages in a partition by state, such as leased or backing off.
   * @throws BrokerError UNSUPPORTED_VERSION from a broker of version 0.3.0
   */
  async leaseCounts(groupId: GroupId, consumerId: number, { timeoutMs }: CallTime): Promise<LeaseCounts> {
    const response = await this.#leader(groupId).call({
      method: RpcMethod.LEASE_COUNTS,
      payload: encodeOffsetsCall({ groupId, consumerId }),
      timeoutMs,
      repeatable: true,
      kind: 'question',
    })
    return decodeJson(response) as LeaseCounts
  }

  /** Deletes a partition's messages before the offset `logStart`. */
  async trim(groupId: GroupId, logStart: number, { timeoutMs }: CallTime): Promise<void> {
    await this.#leader(groupId).call({
      method: RpcMethod.TRIM,
      payload: encodeTrimCall({ groupId, logStart }),
      timeoutMs,
      repeatable: true,
      kind: 'change',
    })
  }

  /** Waits up to `waitMs` until a message is available to lease to a consumer. Returns false on timeout. */
  async awaitLease(
    groupId: GroupId,
    consumerId: number,
    options: { readonly waitMs: number; readonly isOrdered: boolean; readonly signal: AbortSignal },
  ): Promise<boolean> {
    const { waitMs, isOrdered, signal } = options
    const response = await this.#leader(groupId).call({
      method: RpcMethod.AWAIT_LEASE,
      payload: encodeAwaitLeaseCall({ groupId, consumerId, waitMs, isOrdered }),
      timeoutMs: waitMs + AWAIT_SLACK_MS,
      tryTimeoutMs: waitMs + AWAIT_SLACK_MS,
      signal,
      repeatable: true,
      kind: 'question',
    })
    return decodePosition(response) === 1
  }

  /**
   * Returns the messages that are still leased to the given consume requests: not acked or nacked, and not leased to
   * another request since.
   */
  async held(
    groupId: GroupId,
    request: HeldRequest,
    { timeoutMs, signal }: CallTime & { readonly signal?: AbortSignal },
  ): Promise<readonly HeldRange[]> {
    const response = await this.#leader(groupId).call({
      method: RpcMethod.HELD,
      payload: encodeHeldCall({ groupId, ...request }),
      timeoutMs: request.waitMs + timeoutMs,
      tryTimeoutMs: request.waitMs + AWAIT_SLACK_MS,
      signal,
      repeatable: true,
      kind: 'question',
    })
    return decodeHeldRanges(response)
  }

  /**
   * Sends a consumer group member's heartbeat to the group coordinator, which is the leader of the topic's first
   * partition.
   * @returns the numbers of the partitions that are assigned to the member
   */
  async showMember(
    groupId: GroupId,
    call: Omit<MemberCall, 'groupId'>,
    { timeoutMs }: CallTime,
  ): Promise<readonly number[]> {
    const response = await this.#leader(groupId).call({
      method: RpcMethod.MEMBER,
      payload: encodeMemberCall({ groupId, ...call }),
      timeoutMs,
      repeatable: true,
      kind: 'question',
    })
    return decodeJson(response) as readonly number[]
  }

  /**
   * Lists the members of a consumer group.
   * @param groupId the Raft group of the topic's first partition, whose leader coordinates the consumer group
   */
  async members(groupId: GroupId, consumerId: number, { timeoutMs }: CallTime): Promise<MembersResponse> {
    const response = await this.#leader(groupId).call({
      method: RpcMethod.MEMBERS,
      payload: encodeOffsetsCall({ groupId, consumerId }),
      timeoutMs,
      repeatable: true,
      kind: 'question',
    })
    return decodeJson(response) as MembersResponse
  }

  /**
   * Requeues the messages of a fetch or lease request whose response did not reach the client. It also succeeds if that
   * request received no messages.
   */
  async release(groupId: GroupId, release: ReleaseRequest, { timeoutMs }: CallTime): Promise<void> {
    await this.#leader(groupId).call({
      method: RpcMethod.RELEASE,
      payload: encodeReleaseCall({ groupId, ...release }),
      timeoutMs,
      repeatable: true,
      kind: 'change',
    })
  }

  /**
   * Returns a partition's start and end offsets, and a consumer's offset in it.
   * @param consumerId 0 to get only the partition's own offsets
   */
  async offsets(groupId: GroupId, consumerId: number, { timeoutMs }: CallTime): Promise<OffsetsResponse> {
    const response = await this.#leader(groupId).call({
      method: RpcMethod.OFFSETS,
      payload: encodeOffsetsCall({ groupId, consumerId }),
      timeoutMs,
      repeatable: true,
      kind: 'question',
    })
    return decodeOffsetsResponse(response)
  }

  /** Returns the offset of the first message at or after a time, or the end offset if there is none. */
  async timeOffset(groupId: GroupId, ms: number, { timeoutMs }: CallTime): Promise<number> {
    const response = await this.#leader(groupId).call({
      method: RpcMethod.TIME_OFFSET,
      payload: encodeTimeOffsetCall({ groupId, ms }),
      timeoutMs,
      repeatable: true,
      kind: 'question',
    })
    return decodePosition(response)
  }

  /**
   * Returns the id of the broker to which a partition's next request goes first. After a successful request, that is
   * the partition's leader.
   */
  likelyLeader(groupId: GroupId): number | undefined {
    return this.#leader(groupId).likely?.id
  }

  /**
   * Returns a consumer's offset and its number of undelivered messages, and whether the partition accepts new messages.
   * @param consumerId 0 to get only the partition's state
   */
  async position(groupId: GroupId, consumerId: number, time: CallTime): Promise<PositionResponse> {
    try {
      const response = await this.#leader(groupId).call({
        method: RpcMethod.POSITION,
        payload: encodeOffsetsCall({ groupId, consumerId }),
        timeoutMs: time.timeoutMs,
        repeatable: true,
        kind: 'question',
      })
      return decodePositionResponse(response)
    } catch (error) {
      // A 0.2.0 broker reports neither the count nor the state of its disk.
      if (!(error instanceof BrokerError) || error.code !== 'UNSUPPORTED_VERSION') throw error
      const offsets = await this.offsets(groupId, consumerId, time)
      return { ...offsets, unread: Math.max(offsets.end - offsets.cursor, 0), takesMessages: true }
    }
  }

  /** Moves a consumer's cursor, and returns the new offset. @throws BrokerError OFFSET_OUT_OF_RANGE, TIMEOUT */
  async seek(
    groupId: GroupId,
    seek: { readonly consumerId: number; readonly requestId: string; readonly target: SeekTarget },
    { timeoutMs }: CallTime,
  ): Promise<number> {
    const response = await this.#leader(groupId).call({
      method: RpcMethod.SEEK,
      payload: encodeSeekCall({ groupId, ...seek }),
      timeoutMs,
      repeatable: true,
      kind: 'change',
    })
    return decodePosition(response)
  }

  /** Waits up to `waitMs` until the partition's end offset exceeds `offset`, and returns the end offset. */
  async awaitEnd(
    groupId: GroupId,
    offset: number,
    options: { readonly waitMs: number; readonly signal: AbortSignal },
  ): Promise<number> {
    const { waitMs, signal } = options
    const response = await this.#leader(groupId).call({
      method: RpcMethod.AWAIT,
      payload: encodeAwaitCall({ groupId, offset, waitMs }),
      timeoutMs: waitMs + AWAIT_SLACK_MS,
      tryTimeoutMs: waitMs + AWAIT_SLACK_MS,
      signal,
      repeatable: true,
      kind: 'question',
    })
    return decodePosition(response)
  }

  #leader(groupId: GroupId): GroupLeader {
    const known = this.#leaders.get(groupId)
    if (known !== undefined) return known
    const leader = new GroupLeader(
      {
        name: this.#metadata.state.partitionByGroup(groupId)?.name ?? `Raft group ${groupId}`,
        members: () => this.#members(groupId),
        addressOf: (brokerId) => this.#metadata.addressOf(brokerId),
        gone: () => this.#gone(groupId),
        probe: { method: RpcMethod.OFFSETS, payload: encodeOffsetsCall({ groupId, consumerId: 0 }) },
      },
      this.#parts,
    )
    this.#leaders.set(groupId, leader)
    return leader
  }

  #gone(groupId: GroupId): BrokerError | undefined {
    if (!this.#metadata.state.wasRemoved(groupId)) return undefined
    return new BrokerError('TOPIC_NOT_FOUND', 'the topic was deleted', { component: 'broker', outcome: 'no' })
  }

  #members(groupId: GroupId): readonly BrokerAddress[] {
    const members: BrokerAddress[] = []
    for (const brokerId of this.#metadata.state.partitionByGroup(groupId)?.replicas ?? []) {
      const address = this.#metadata.addressOf(brokerId)
      if (address !== undefined) members.push(address)
    }
    return members
  }
}
