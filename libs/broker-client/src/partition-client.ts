import {
  type ArrivalsAnswer,
  type ArrivalsRequest,
  decodeArrivalsAnswer,
  decodeFetchAnswer,
  decodeHeldRanges,
  decodeIsEmptyAnswer,
  type DeadBacklog,
  decodeJson,
  encodeResolveDeadCall,
  type LeaseCounts,
  type ResolveDeadOutcome,
  type ResolveDeadRequest,
  decodeLeaseAnswer,
  decodeOffsetsAnswer,
  decodePosition,
  decodePositionAnswer,
  decodeProduceAnswer,
  decodeRanges,
  decodeResolveKeysAnswer,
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
  type FetchAnswer,
  type FetchRequest,
  type HeldRange,
  type HeldRequest,
  type IsEmptyAnswer,
  type IsEmptyRequest,
  type LeaseAnswer,
  type LeaseChosenRequest,
  type LeasedRange,
  type LeaseRequest,
  type MemberCall,
  type MembersAnswer,
  type OffsetsAnswer,
  type PositionAnswer,
  type ProduceAnswer,
  type ReadRequest,
  type ReleaseRequest,
  type RepeatedAnswer,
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
  /** For all tries together, milliseconds. */
  readonly timeoutMs: number
}

export interface ProduceOptions extends CallTime {
  /**
   * `leader`: the answer may come as soon as the partition's leader has the batch on its disk. Every broker must be at
   * `LEADER_ACKS_LEVEL`. Default `quorum`.
   */
  readonly acks?: Durability
}

export interface FetchTime extends CallTime {
  /** Whether somebody waits for the messages still. Asked before each try: later ones might overtake a later call's. */
  readonly isWanted?: () => Promise<boolean>
}

/** An answer to a wait arrives at the latest this long after the time waited for. Milliseconds. */
const AWAIT_SLACK_MS = 2000
const ANNOUNCE_MS = 1000

/**
 * Calls the leaders of partitions: finds them, follows them when they move, and tries again until the
 * deadline. Every call may be repeated: a batch carries its sequence, a fetch and a seek their request id.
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
   * Stores a record batch that names its producer, epoch and sequence. The batch is not changed.
   * @throws BrokerError TIMEOUT: it may be stored; NO_QUORUM and others: it is not
   */
  async produce(
    groupId: GroupId,
    batch: Uint8Array,
    { timeoutMs, acks = 'quorum' }: ProduceOptions,
  ): Promise<ProduceAnswer | RepeatedAnswer> {
    const answer = await this.#leader(groupId).call({
      method: acks === 'leader' ? RpcMethod.PRODUCE_TO_LEADER : RpcMethod.PRODUCE,
      payload: encodeProduceCall({ groupId, batch }),
      timeoutMs,
      repeatable: true,
      kind: 'change',
    })
    return decodeProduceAnswer(answer)
  }

  /** Says before `produce` which messages are traced. A broker that knows nothing of traces, or does not answer, does no harm. */
  announceTraces(groupId: GroupId, batch: TracedBatch): void {
    const call = { method: RpcMethod.TRACED_BATCH, payload: encodeTracedBatch(batch) }
    void this.#leader(groupId)
      .call({ ...call, timeoutMs: ANNOUNCE_MS, repeatable: false, kind: 'question' })
      .catch(() => undefined)
  }

  /**
   * The next messages of a consumer. When it fails with outcome `unknown`, the same wish again gives
   * what was given. MANAGER_UNAVAILABLE: it is not wanted any more.
   */
  async fetch(
    groupId: GroupId,
    wish: FetchRequest,
    { timeoutMs, isWanted }: FetchTime,
  ): Promise<FetchAnswer> {
    const answer = await this.#leader(groupId).call({
      method: RpcMethod.FETCH,
      payload: encodeFetchCall({ groupId, ...wish }),
      timeoutMs,
      isWanted,
      repeatable: true,
      kind: 'question',
    })
    return decodeFetchAnswer(answer)
  }

  /** Whether a consumer would be given nothing. @throws BrokerError UNSUPPORTED_VERSION from a broker of version 0.2.0 */
  async isEmpty(groupId: GroupId, request: IsEmptyRequest, { timeoutMs }: CallTime): Promise<IsEmptyAnswer> {
    const answer = await this.#leader(groupId).call({
      method: RpcMethod.IS_EMPTY,
      payload: encodeIsEmptyCall({ groupId, ...request }),
      timeoutMs,
      repeatable: true,
      kind: 'question',
    })
    return decodeIsEmptyAnswer(answer)
  }

  /** The next messages from an offset on; none when the partition has none yet. No consumer is moved. */
  async read(groupId: GroupId, request: ReadRequest, { timeoutMs }: CallTime): Promise<FetchAnswer> {
    const answer = await this.#leader(groupId).call({
      method: RpcMethod.READ,
      payload: encodeReadCall({ groupId, ...request }),
      timeoutMs,
      repeatable: true,
      kind: 'question',
    })
    return decodeFetchAnswer(answer)
  }

  /**
   * What became of messages that may have been sent under these ids; what is not stored by now never is.
   * @throws BrokerError TIMEOUT, NO_QUORUM and others: it is not known
   */
  async resolveKeys(
    groupId: GroupId,
    ids: readonly string[],
    { timeoutMs }: CallTime,
  ): Promise<readonly KeyOutcome[]> {
    const answer = await this.#leader(groupId).call({
      method: RpcMethod.RESOLVE_KEYS,
      payload: encodeResolveKeysCall({ groupId, ids }),
      timeoutMs,
      repeatable: true,
      kind: 'question',
    })
    return decodeResolveKeysAnswer(answer)
  }

  /** Finds the messages with these hashes of dedup keys. An outcome other than `stored` means that there is none. */
  async findDedupKeys(
    groupId: GroupId,
    keyHashes: readonly string[],
    { timeoutMs }: CallTime,
  ): Promise<readonly KeyOutcome[]> {
    const answer = await this.#leader(groupId).call({
      method: RpcMethod.FIND_DEDUP_KEYS,
      payload: encodeResolveKeysCall({ groupId, ids: keyHashes }),
      timeoutMs,
      repeatable: true,
      kind: 'question',
    })
    return decodeResolveKeysAnswer(answer)
  }

  /**
   * The next free messages of a consumer that acknowledges each one. When it fails with outcome `unknown`, the same
   * request again takes back what was given and gives anew. MANAGER_UNAVAILABLE: it is not wanted any more.
   */
  async lease(
    groupId: GroupId,
    request: LeaseRequest,
    { timeoutMs, isWanted }: FetchTime,
  ): Promise<LeaseAnswer> {
    const answer = await this.#leader(groupId).call({
      method: RpcMethod.LEASE,
      payload: encodeLeaseCall({ groupId, ...request }),
      timeoutMs,
      isWanted,
      repeatable: true,
      kind: 'question',
    })
    return decodeLeaseAnswer(answer)
  }

  /**
   * When the messages came that a consumer can be given, which is given them in the order of time. What an earlier try of the
   * call was given is taken back.
   */
  async arrivals(
    groupId: GroupId,
    request: ArrivalsRequest,
    { timeoutMs, isWanted }: FetchTime,
  ): Promise<ArrivalsAnswer> {
    const answer = await this.#leader(groupId).call({
      method: RpcMethod.ARRIVALS,
      payload: encodeArrivalsCall({ groupId, ...request }),
      timeoutMs,
      isWanted,
      repeatable: true,
      kind: 'question',
    })
    return decodeArrivalsAnswer(answer)
  }

  /** The same as `lease` of certain messages; those that others have by now are left out. */
  async leaseChosen(
    groupId: GroupId,
    request: LeaseChosenRequest,
    { timeoutMs, isWanted }: FetchTime,
  ): Promise<LeaseAnswer> {
    const answer = await this.#leader(groupId).call({
      method: RpcMethod.LEASE_CHOSEN,
      payload: encodeLeaseChosenCall({ groupId, ...request }),
      timeoutMs,
      isWanted,
      repeatable: true,
      kind: 'question',
    })
    return decodeLeaseAnswer(answer)
  }

  /** @returns messages that the calls do not have any more, and that are not done */
  async settle(
    groupId: GroupId,
    request: SettleRequest,
    { timeoutMs }: CallTime,
  ): Promise<readonly LeasedRange[]> {
    const answer = await this.#leader(groupId).call({
      method: RpcMethod.SETTLE,
      payload: encodeSettleCall({ groupId, ...request }),
      timeoutMs,
      repeatable: true,
      kind: 'change',
    })
    return decodeRanges(answer)
  }

  /**
   * Leases only messages whose attempts are used up, for the move to the dead-letter topic.
   * @throws BrokerError UNSUPPORTED_VERSION from a broker of version 0.3.0
   */
  async leaseDead(groupId: GroupId, request: LeaseRequest, { timeoutMs }: CallTime): Promise<LeaseAnswer> {
    const answer = await this.#leader(groupId).call({
      method: RpcMethod.LEASE_DEAD,
      payload: encodeLeaseCall({ groupId, ...request }),
      timeoutMs,
      repeatable: true,
      kind: 'question',
    })
    return decodeLeaseAnswer(answer)
  }

  /** Asks every broker where `leaseDead` would return messages. Brokers that fail or are too old are left out. */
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

  /** Redrives or discards dead letters of one consumer. Needs `DELIVERY_STATES_LEVEL`. @returns one outcome for each offset */
  async resolveDead(
    groupId: GroupId,
    request: ResolveDeadRequest,
    { timeoutMs }: CallTime,
  ): Promise<readonly ResolveDeadOutcome[]> {
    const answer = await this.#leader(groupId).call({
      method: RpcMethod.RESOLVE_DEAD,
      payload: encodeResolveDeadCall({ groupId, ...request }),
      timeoutMs,
      repeatable: true,
      kind: 'change',
    })
    return decodeJson(answer) as ResolveDeadOutcome[]
  }

  /** @throws BrokerError UNSUPPORTED_VERSION from a broker of version 0.3.0 */
  async leaseCounts(groupId: GroupId, consumerId: number, { timeoutMs }: CallTime): Promise<LeaseCounts> {
    const answer = await this.#leader(groupId).call({
      method: RpcMethod.LEASE_COUNTS,
      payload: encodeOffsetsCall({ groupId, consumerId }),
      timeoutMs,
      repeatable: true,
      kind: 'question',
    })
    return decodeJson(answer) as LeaseCounts
  }

  /** Deletes the messages before `logStart`. */
  async trim(groupId: GroupId, logStart: number, { timeoutMs }: CallTime): Promise<void> {
    await this.#leader(groupId).call({
      method: RpcMethod.TRIM,
      payload: encodeTrimCall({ groupId, logStart }),
      timeoutMs,
      repeatable: true,
      kind: 'change',
    })
  }

  /** True once a consumer that acknowledges each message can be given one; false when that was not so for `waitMs`. */
  async awaitLease(
    groupId: GroupId,
    consumerId: number,
    options: { readonly waitMs: number; readonly isOrdered: boolean; readonly signal: AbortSignal },
  ): Promise<boolean> {
    const { waitMs, isOrdered, signal } = options
    const answer = await this.#leader(groupId).call({
      method: RpcMethod.AWAIT_LEASE,
      payload: encodeAwaitLeaseCall({ groupId, consumerId, waitMs, isOrdered }),
      timeoutMs: waitMs + AWAIT_SLACK_MS,
      tryTimeoutMs: waitMs + AWAIT_SLACK_MS,
      signal,
      repeatable: true,
      kind: 'question',
    })
    return decodePosition(answer) === 1
  }

  /** Which messages some calls have: not settled, and not given to another call since. */
  async held(
    groupId: GroupId,
    request: HeldRequest,
    { timeoutMs, signal }: CallTime & { readonly signal?: AbortSignal },
  ): Promise<readonly HeldRange[]> {
    const answer = await this.#leader(groupId).call({
      method: RpcMethod.HELD,
      payload: encodeHeldCall({ groupId, ...request }),
      timeoutMs: request.waitMs + timeoutMs,
      tryTimeoutMs: request.waitMs + AWAIT_SLACK_MS,
      signal,
      repeatable: true,
      kind: 'question',
    })
    return decodeHeldRanges(answer)
  }

  /**
   * Shows a member of a group to the leader of the topic's first partition.
   * @returns the numbers of the partitions that it reads
   */
  async showMember(
    groupId: GroupId,
    call: Omit<MemberCall, 'groupId'>,
    { timeoutMs }: CallTime,
  ): Promise<readonly number[]> {
    const answer = await this.#leader(groupId).call({
      method: RpcMethod.MEMBER,
      payload: encodeMemberCall({ groupId, ...call }),
      timeoutMs,
      repeatable: true,
      kind: 'question',
    })
    return decodeJson(answer) as readonly number[]
  }

  /** The members of a group, by the leader of the topic's first partition. */
  async members(groupId: GroupId, consumerId: number, { timeoutMs }: CallTime): Promise<MembersAnswer> {
    const answer = await this.#leader(groupId).call({
      method: RpcMethod.MEMBERS,
      payload: encodeOffsetsCall({ groupId, consumerId }),
      timeoutMs,
      repeatable: true,
      kind: 'question',
    })
    return decodeJson(answer) as MembersAnswer
  }

  /** Gives back what a fetch or a lease gave and nobody received. Resolves also when there is nothing to give back. */
  async release(groupId: GroupId, release: ReleaseRequest, { timeoutMs }: CallTime): Promise<void> {
    await this.#leader(groupId).call({
      method: RpcMethod.RELEASE,
      payload: encodeReleaseCall({ groupId, ...release }),
      timeoutMs,
      repeatable: true,
      kind: 'change',
    })
  }

  /** @param consumerId 0 when only the partition's own offsets are wanted */
  async offsets(groupId: GroupId, consumerId: number, { timeoutMs }: CallTime): Promise<OffsetsAnswer> {
    const answer = await this.#leader(groupId).call({
      method: RpcMethod.OFFSETS,
      payload: encodeOffsetsCall({ groupId, consumerId }),
      timeoutMs,
      repeatable: true,
      kind: 'question',
    })
    return decodeOffsetsAnswer(answer)
  }

  /** Offset of the first message of a time or later; the end when there is none. */
  async timeOffset(groupId: GroupId, ms: number, { timeoutMs }: CallTime): Promise<number> {
    const answer = await this.#leader(groupId).call({
      method: RpcMethod.TIME_OFFSET,
      payload: encodeTimeOffsetCall({ groupId, ms }),
      timeoutMs,
      repeatable: true,
      kind: 'question',
    })
    return decodePosition(answer)
  }

  /** The broker that the next call goes to first: after a call that it answered, the leader. */
  likelyLeader(groupId: GroupId): number | undefined {
    return this.#leader(groupId).likely?.id
  }

  /**
   * Where a consumer is, how many messages it has not been given, and whether the partition takes messages.
   * @param consumerId 0 when only the partition matters
   */
  async position(groupId: GroupId, consumerId: number, time: CallTime): Promise<PositionAnswer> {
    try {
      const answer = await this.#leader(groupId).call({
        method: RpcMethod.POSITION,
        payload: encodeOffsetsCall({ groupId, consumerId }),
        timeoutMs: time.timeoutMs,
        repeatable: true,
        kind: 'question',
      })
      return decodePositionAnswer(answer)
    } catch (error) {
      // A broker of version 0.2.0 counts nothing, and tells nothing of its disk.
      if (!(error instanceof BrokerError) || error.code !== 'UNSUPPORTED_VERSION') throw error
      const offsets = await this.offsets(groupId, consumerId, time)
      return { ...offsets, unread: Math.max(offsets.end - offsets.cursor, 0), takesMessages: true }
    }
  }

  /** Moves a consumer's cursor and returns where it is then. @throws BrokerError OFFSET_OUT_OF_RANGE, TIMEOUT */
  async seek(
    groupId: GroupId,
    seek: { readonly consumerId: number; readonly requestId: string; readonly target: SeekTarget },
    { timeoutMs }: CallTime,
  ): Promise<number> {
    const answer = await this.#leader(groupId).call({
      method: RpcMethod.SEEK,
      payload: encodeSeekCall({ groupId, ...seek }),
      timeoutMs,
      repeatable: true,
      kind: 'change',
    })
    return decodePosition(answer)
  }

  /** The partition's end once it is past `offset`, or as it is after `waitMs`. */
  async awaitEnd(
    groupId: GroupId,
    offset: number,
    options: { readonly waitMs: number; readonly signal: AbortSignal },
  ): Promise<number> {
    const { waitMs, signal } = options
    const answer = await this.#leader(groupId).call({
      method: RpcMethod.AWAIT,
      payload: encodeAwaitCall({ groupId, offset, waitMs }),
      timeoutMs: waitMs + AWAIT_SLACK_MS,
      tryTimeoutMs: waitMs + AWAIT_SLACK_MS,
      signal,
      repeatable: true,
      kind: 'question',
    })
    return decodePosition(answer)
  }

  #leader(groupId: GroupId): GroupLeader {
    const known = this.#leaders.get(groupId)
    if (known !== undefined) return known
    const leader = new GroupLeader(
      {
        name: this.#metadata.state.partitionByGroup(groupId)?.name ?? `group ${groupId}`,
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
