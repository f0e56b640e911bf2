import {
  type BrokerStatus,
  type DeadBacklog,
  decodeArrivalsCall,
  decodeAwaitCall,
  decodeAwaitLeaseCall,
  decodeFetchCall,
  decodeHeldCall,
  decodeIsEmptyCall,
  decodeJson,
  decodeLeaseCall,
  decodeLeaseChosenCall,
  decodeMemberCall,
  decodeOffsetsCall,
  decodeProduceCall,
  decodeReadCall,
  decodeReleaseCall,
  decodeResolveDeadCall,
  decodeResolveKeysCall,
  decodeSeekCall,
  decodeSettleCall,
  decodeTimeOffsetCall,
  decodeTrimCall,
  encodeArrivalsAnswer,
  encodeFetchAnswer,
  encodeHeldRanges,
  encodeIsEmptyAnswer,
  encodeJson,
  encodeLeaseAnswer,
  encodeOffsetsAnswer,
  encodePosition,
  encodePositionAnswer,
  encodeProduceAnswer,
  encodeRanges,
  encodeResolveKeysAnswer,
  type LeaseAnswer,
  type LeaseCall,
  parseMetadataFollowCall,
  type PositionAnswer,
  RpcMethod,
  WAIT_MS_MAX,
} from '@sluice/contracts'
import { BrokerError, type Durability } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import { parseMetadataCommand } from '@sluice/metadata'
import type { DatabaseCopies } from '../copying/database-copies.js'
import type { RangeCalls } from '../copying/range-calls.js'
import { checkRacksAreKnown } from '../joining/registration.js'
import type { ActivityGatherer } from '../metadata/activity-gatherer.js'
import type { MetadataReplica } from '../metadata/metadata-replica.js'
import { type ConsumerFetches, storageFailure } from '../delivery/consumer-fetches.js'
import { GroupMemberships } from '../delivery/group-memberships.js'
import { type LeaseParts, MessageLeases } from '../delivery/message-leases.js'
import type { PartitionReplica } from '../replica/partition-replica.js'
import { TimeOrderedLeases } from '../delivery/time-ordered-leases.js'
import type { ReplicaSet } from '../placement/replica-set.js'

const FETCH_BYTES_MAX = 8 * 1024 * 1024
/** Longest time that metadata changes are delayed in order to batch them for a follower. */
const GATHER_MS_MAX = 100
/** Maximum number of entries in one FIND_DEAD response. */
const DEAD_BACKLOGS_MAX = 10_000

/** Handles the RPC requests that managers and other brokers send to a cluster member. */
export class BrokerCalls {
  readonly #parts: {
    readonly replicas: ReplicaSet
    readonly fetches: ConsumerFetches
    readonly clock: Clock
    readonly metadata: MetadataReplica
    /** Returns true if the Raft group belongs to a deleted partition. */
    readonly isGone: (groupId: number) => boolean
    readonly activity: ActivityGatherer
    readonly copies: DatabaseCopies
    readonly status: () => Promise<BrokerStatus>
    readonly ranges: RangeCalls
  }
  readonly #memberships = new GroupMemberships()

  constructor(parts: {
    readonly replicas: ReplicaSet
    readonly fetches: ConsumerFetches
    readonly clock: Clock
    readonly metadata: MetadataReplica
    /** Returns true if the Raft group belongs to a deleted partition. */
    readonly isGone: (groupId: number) => boolean
    readonly activity: ActivityGatherer
    readonly copies: DatabaseCopies
    readonly status: () => Promise<BrokerStatus>
    readonly ranges: RangeCalls
  }) {
    this.#parts = parts
  }

  /** @throws BrokerError */
  async answer(method: number, payload: Uint8Array): Promise<Uint8Array> {
    switch (method) {
      case RpcMethod.PRODUCE:
        return this.#produce(payload, 'quorum')
      case RpcMethod.PRODUCE_TO_LEADER:
        return this.#produce(payload, 'leader')
      case RpcMethod.FETCH:
        return this.#fetch(payload)
      case RpcMethod.READ:
        return this.#read(payload)
      case RpcMethod.IS_EMPTY:
        return this.#isEmpty(payload)
      case RpcMethod.OFFSETS:
        return encodeOffsetsAnswer(await this.#position(payload))
      case RpcMethod.POSITION:
        return encodePositionAnswer(await this.#position(payload))
      case RpcMethod.SEEK:
        return this.#seek(payload)
      case RpcMethod.TIME_OFFSET: {
        const { groupId, ms } = decodeTimeOffsetCall(payload)
        const offset = this.#parts.fetches.of(this.#replica(groupId)).timeOffset(ms)
        return encodePosition(await this.#reading(offset))
      }
      case RpcMethod.AWAIT:
        return this.#await(payload)
      case RpcMethod.RESOLVE_KEYS:
        return this.#resolveKeys(payload)
      case RpcMethod.FIND_DEDUP_KEYS: {
        const { groupId, ids } = decodeResolveKeysCall(payload)
        return encodeResolveKeysAnswer(await this.#replica(groupId).findDedupKeys(ids))
      }
      case RpcMethod.RELEASE:
        return this.#release(payload)
      case RpcMethod.LEASE:
        return this.#lease(payload, 'lease')
      case RpcMethod.LEASE_DEAD:
        return this.#lease(payload, 'leaseDead')
      case RpcMethod.FIND_DEAD:
        return encodeJson(this.#findDead())
      case RpcMethod.RESOLVE_DEAD:
        return this.#resolveDead(payload)
      case RpcMethod.LEASE_COUNTS: {
        const { groupId, consumerId } = decodeOffsetsCall(payload)
        return encodeJson(await this.#leases(groupId).counts(consumerId))
      }
      case RpcMethod.ARRIVALS: {
        const call = decodeArrivalsCall(payload)
        return encodeArrivalsAnswer(await this.#reading(this.#inOrder(call.groupId).arrivals(call)))
      }
      case RpcMethod.LEASE_CHOSEN: {
        const call = decodeLeaseChosenCall(payload)
        return this.#leased(call, await this.#reading(this.#inOrder(call.groupId).lease(call)))
      }
      case RpcMethod.SETTLE:
        return this.#settle(payload)
      case RpcMethod.AWAIT_LEASE:
        return this.#awaitLease(payload)
      case RpcMethod.HELD: {
        const call = decodeHeldCall(payload)
        const request = { ...call, waitMs: Math.min(call.waitMs, WAIT_MS_MAX) }
        return encodeHeldRanges(await this.#leases(call.groupId).held(request))
      }
      case RpcMethod.MEMBER:
        return this.#member(payload)
      case RpcMethod.MEMBERS: {
        const { groupId, consumerId } = decodeOffsetsCall(payload)
        this.#replica(groupId).projection()
        const now = this.#parts.clock.monotonic()
        return encodeJson(this.#memberships.of({ groupId, consumerId }, now).view(now))
      }
      case RpcMethod.TRIM: {
        const { groupId, logStart } = decodeTrimCall(payload)
        await this.#replica(groupId).trim(logStart)
        return encodeJson({})
      }
      case RpcMethod.META_PROPOSE:
        return this.#propose(payload)
      case RpcMethod.META_FOLLOW:
        return this.#follow(payload)
      case RpcMethod.META_VERSION:
        return encodeJson({ version: await this.#parts.metadata.currentVersion() })
      case RpcMethod.COPY_OPEN:
        return this.#parts.copies.open(payload)
      case RpcMethod.COPY_READ:
        return this.#parts.copies.read(payload)
      case RpcMethod.RANGE_DIGEST:
      case RpcMethod.RANGE_READ:
      case RpcMethod.RANGE_REPAIR:
        return this.#parts.ranges.answer(method, payload)
      case RpcMethod.META_COPY:
        return encodeJson(this.#parts.metadata.copy())
      case RpcMethod.ACTIVITY:
        if (!this.#parts.metadata.serving)
          throw new BrokerError('NOT_LEADER', 'this broker is not the metadata leader', {
            ...(this.#parts.metadata.leader > 0 ? { leaderId: this.#parts.metadata.leader } : {}),
          })
        this.#parts.activity.report(decodeJson(payload))
        return encodeJson({})
      case RpcMethod.BROKER_STATUS:
        return encodeJson(await this.#status())
      default:
        throw new BrokerError(
          'UNSUPPORTED_VERSION',
          `this broker version does not support RPC method ${method}`,
          { outcome: 'no' },
        )
    }
  }

  async #produce(payload: Uint8Array, acks: Durability): Promise<Uint8Array> {
    const { groupId, batch } = decodeProduceCall(payload)
    return encodeProduceAnswer(await this.#replica(groupId).produce(batch, acks))
  }

  async #fetch(payload: Uint8Array): Promise<Uint8Array> {
    const call = decodeFetchCall(payload)
    const request = { ...call, bytesMax: Math.min(call.bytesMax, FETCH_BYTES_MAX) }
    if (request.messagesMax < 1)
      throw new BrokerError('INVALID_REQUEST', 'a fetch request must ask for at least one message')
    try {
      const replica = this.#replica(call.groupId)
      const answer = await this.#parts.fetches.of(replica).fetch(request)
      replica.wasRead(answer.to - answer.from)
      return encodeFetchAnswer(answer)
    } catch (error) {
      throw storageFailure(error)
    }
  }

  async #read(payload: Uint8Array): Promise<Uint8Array> {
    const call = decodeReadCall(payload)
    const request = { ...call, bytesMax: Math.min(call.bytesMax, FETCH_BYTES_MAX) }
    if (request.messagesMax < 1)
      throw new BrokerError('INVALID_REQUEST', 'a read request must ask for at least one message')
    try {
      const replica = this.#replica(call.groupId)
      const answer = await this.#parts.fetches.of(replica).read(request)
      replica.wasRead(answer.to - answer.from)
      return encodeFetchAnswer(answer)
    } catch (error) {
      throw storageFailure(error)
    }
  }

  #position(payload: Uint8Array): Promise<PositionAnswer> {
    const { groupId, consumerId } = decodeOffsetsCall(payload)
    return this.#parts.fetches.of(this.#replica(groupId)).offsets(consumerId)
  }

  async #seek(payload: Uint8Array): Promise<Uint8Array> {
    const call = decodeSeekCall(payload)
    try {
      return encodePosition(await this.#parts.fetches.of(this.#replica(call.groupId)).seek(call))
    } catch (error) {
      throw storageFailure(error)
    }
  }

  async #resolveKeys(payload: Uint8Array): Promise<Uint8Array> {
    const { groupId, ids } = decodeResolveKeysCall(payload)
    return encodeResolveKeysAnswer(await this.#replica(groupId).resolveKeys(ids))
  }

  async #release(payload: Uint8Array): Promise<Uint8Array> {
    const { groupId, ...call } = decodeReleaseCall(payload)
    await this.#parts.fetches.of(this.#replica(groupId)).release(call)
    return encodeJson({})
  }

  async #lease(payload: Uint8Array, method: 'lease' | 'leaseDead'): Promise<Uint8Array> {
    const call = decodeLeaseCall(payload)
    const request = { ...call, bytesMax: Math.min(call.bytesMax, FETCH_BYTES_MAX) }
    if (request.messagesMax < 1)
      throw new BrokerError('INVALID_REQUEST', 'a lease request must ask for at least one message')
    const leases = this.#leases(call.groupId)
    // Unblocks only if the read manager and this broker both see the new setting: either may have stale metadata.
    if (method === 'leaseDead' && call.parksDead !== true) {
      const terms = this.#parts.metadata.state.consumer(call.consumerId)?.leases
      if (terms !== undefined && terms.parksDead !== true) await leases.unpark(call.consumerId)
    }
    return this.#leased(call, await this.#reading(leases[method](request)))
  }

  #leased({ groupId, isLegacy }: Pick<LeaseCall, 'groupId' | 'isLegacy'>, answer: LeaseAnswer): Uint8Array {
    const count = answer.parts.reduce((sum, { from, to }) => sum + to - from, 0)
    this.#parts.replicas.get(groupId)?.wasRead(count)
    return encodeLeaseAnswer(answer, isLegacy)
  }

  #findDead(): readonly DeadBacklog[] {
    const { replicas, metadata } = this.#parts
    const found: DeadBacklog[] = []
    for (const replica of replicas.all())
      for (const consumerId of replica.isLeading && replica.hasLeaseTable
        ? replica.leasingConsumerIds()
        : []) {
        const terms = metadata.state.consumer(consumerId)?.leases
        if (terms === undefined) continue
        const leases = replica.committedLeases(consumerId)
        const isUnblocked = terms.parksDead !== true && leases.counts.parked > 0
        if (!isUnblocked && leases.nextDead(terms.deliveriesMax) === undefined) continue
        if (found.push({ groupId: replica.info.groupId, consumerId }) === DEAD_BACKLOGS_MAX) return found
      }
    return found
  }

  async #resolveDead(payload: Uint8Array): Promise<Uint8Array> {
    const call = decodeResolveDeadCall(payload)
    const replica = this.#replica(call.groupId)
    const consumer = this.#parts.metadata.state.consumer(call.consumerId)
    if (consumer?.leases === undefined || consumer.topic !== replica.info.topic)
      throw new BrokerError(
        'CONSUMER_NOT_FOUND',
        `Consumer ${call.consumerId} has no leases in ${replica.info.name}.`,
        { outcome: 'no' },
      )
    return encodeJson(await this.#reading(this.#leases(call.groupId).resolveDead(call, consumer.leases)))
  }

  async #isEmpty(payload: Uint8Array): Promise<Uint8Array> {
    const call = decodeIsEmptyCall(payload)
    const { groupId, isLeased } = call
    const partition = isLeased ? this.#leases(groupId) : this.#parts.fetches.of(this.#replica(groupId))
    return encodeIsEmptyAnswer(await partition.isEmpty(call))
  }

  async #settle(payload: Uint8Array): Promise<Uint8Array> {
    const call = decodeSettleCall(payload)
    return encodeRanges(await this.#leases(call.groupId).settle(call))
  }

  async #awaitLease(payload: Uint8Array): Promise<Uint8Array> {
    const call = decodeAwaitLeaseCall(payload)
    const request = { ...call, waitMs: Math.min(call.waitMs, WAIT_MS_MAX) }
    return encodePosition((await this.#leases(call.groupId).awaitFree(request)) ? 1 : 0)
  }

  async #member(payload: Uint8Array): Promise<Uint8Array> {
    const { groupId, consumerId, silenceMs, ...sign } = decodeMemberCall(payload)
    const { clock, metadata } = this.#parts
    const replica = this.#replica(groupId)
    // projection() throws unless this replica is the leader. The barrier confirms that it still is.
    replica.projection()
    await replica.barrier()
    const times = { now: clock.monotonic(), date: clock.now() }
    const members = this.#memberships.of({ groupId, consumerId }, times.now)
    if (silenceMs === 0) {
      members.leave(sign.member)
      return encodeJson([])
    }
    const partitions = metadata.state.partitionsOf(replica.info.topic).map(({ number }) => number)
    return encodeJson(members.show({ ...sign, silenceMs }, partitions, times))
  }

  #leases(groupId: number): MessageLeases {
    return new MessageLeases(this.#replica(groupId), this.#leaseParts())
  }

  #inOrder(groupId: number): TimeOrderedLeases {
    return new TimeOrderedLeases(this.#replica(groupId), this.#leaseParts(), this.#parts.fetches.delivered)
  }

  #leaseParts(): LeaseParts {
    const { fetches, clock } = this.#parts
    return { reader: fetches.reader, fences: fetches.fences, clock }
  }

  async #reading<T>(answer: Promise<T>): Promise<T> {
    try {
      return await answer
    } catch (error) {
      throw storageFailure(error)
    }
  }

  async #await(payload: Uint8Array): Promise<Uint8Array> {
    const { groupId, offset, waitMs } = decodeAwaitCall(payload)
    return encodePosition(await this.#replica(groupId).awaitEnd(offset, Math.min(waitMs, WAIT_MS_MAX)))
  }

  async #propose(payload: Uint8Array): Promise<Uint8Array> {
    const { metadata, clock } = this.#parts
    const command = parseMetadataCommand(decodeJson(payload))
    if (metadata.serving) checkRacksAreKnown(metadata.state, command, clock.now())
    return encodeJson(await metadata.propose(command))
  }

  async #follow(payload: Uint8Array): Promise<Uint8Array> {
    const { from, waitMs, gatherMs } = parseMetadataFollowCall(decodeJson(payload))
    const entries = await this.#parts.metadata.follow(from, {
      waitMs: Math.min(waitMs, WAIT_MS_MAX),
      gatherMs: Math.min(gatherMs, GATHER_MS_MAX),
    })
    return encodeJson(entries)
  }

  async #status(): Promise<BrokerStatus> {
    try {
      return await this.#parts.status()
    } catch (error) {
      throw storageFailure(error)
    }
  }

  #replica(groupId: number): PartitionReplica {
    const replica = this.#parts.replicas.get(groupId)
    if (replica === undefined && this.#parts.isGone(groupId))
      throw new BrokerError('TOPIC_NOT_FOUND', 'the topic was deleted', { outcome: 'no' })
    if (replica === undefined)
      throw new BrokerError('NOT_LEADER', `this broker has no replica of Raft group ${groupId}`, {
        outcome: 'no',
      })
    return replica
  }
}
