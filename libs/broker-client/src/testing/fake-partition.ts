import {
  type AwaitLeaseCall,
  decodeAwaitCall,
  decodeAwaitLeaseCall,
  decodeFetchCall,
  decodeHeldCall,
  decodeIsEmptyCall,
  decodeLeaseCall,
  decodeMemberCall,
  decodeOffsetsCall,
  decodeProduceCall,
  decodeReadCall,
  decodeReleaseCall,
  decodeResolveKeysCall,
  decodeSeekCall,
  decodeSettleCall,
  decodeTimeOffsetCall,
  decodeTrimCall,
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
  type FetchAnswer,
  type FetchCall,
  type HeldCall,
  type HeldRange,
  type IsEmptyCall,
  type LeaseAnswer,
  type LeaseCall,
  type LeasedPart,
  type LeasedRange,
  type MemberCall,
  type PositionAnswer,
  type ReadCall,
  RpcMethod,
  type SeekCall,
  type SettleCall,
} from '@sluice/contracts'
import {
  BrokerError,
  decodeRecords,
  type Durability,
  isLastDelivery,
  readDedupEntries,
  stampAppendTime,
  stampBatch,
  type StoredRecord,
  toOffset,
  readBatchHeader,
  verifyRecordBatch,
} from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import {
  type EarlierGrant,
  batchOf,
  type FirstCursorOperation,
  encodeAppend,
  encodeClose,
  encodeCursors,
  encodeTrim,
  encodeFence,
  encodeLease,
  LeaderProjection,
  GroupMembers,
  type LeaseOperation,
  PartitionState,
} from '@sluice/partition'

/** A partition in memory that answers as its leader does: one replica, committed at once. */
export class FakePartition {
  readonly #siblings: () => readonly number[]
  readonly #members = new GroupMembers()
  readonly #state = new PartitionState()
  readonly #batches: Uint8Array[] = []
  /** Offset of each batch's first record. */
  readonly #bases: number[] = []
  readonly #waiters = new Set<() => void>()
  #index = 0
  #isClosed = false
  /** By how much its clock is ahead: leases end sooner. Milliseconds. */
  aheadMs = 0

  /** @param siblings numbers of all partitions of the topic */
  constructor(siblings: () => readonly number[]) {
    this.#siblings = siblings
  }

  get end(): number {
    return this.#state.nextOffset
  }

  records(): readonly StoredRecord[] {
    return this.#batches.flatMap((batch) => decodeRecords(batch))
  }

  /** Stored batches, each with what identifies it. */
  headers(): readonly ReturnType<typeof verifyRecordBatch>[] {
    return this.#batches.map((batch) => verifyRecordBatch(batch))
  }

  cursor(consumerId: number): number {
    return this.#state.unread(consumerId).position
  }

  answer(method: number, payload: Uint8Array): Uint8Array | Promise<Uint8Array> {
    switch (method) {
      case RpcMethod.PRODUCE:
        return this.#produce(decodeProduceCall(payload).batch, 'quorum')
      case RpcMethod.PRODUCE_TO_LEADER:
        return this.#produce(decodeProduceCall(payload).batch, 'leader')
      case RpcMethod.FETCH:
        return encodeFetchAnswer(this.#fetch(decodeFetchCall(payload)))
      case RpcMethod.READ:
        return encodeFetchAnswer(this.#read(decodeReadCall(payload)))
      case RpcMethod.IS_EMPTY:
        return encodeIsEmptyAnswer({ isEmpty: this.#isEmpty(decodeIsEmptyCall(payload)), end: this.end })
      case RpcMethod.OFFSETS:
        return encodeOffsetsAnswer(this.#position(decodeOffsetsCall(payload)))
      case RpcMethod.POSITION:
        return encodePositionAnswer(this.#position(decodeOffsetsCall(payload)))
      case RpcMethod.SEEK:
        return encodePosition(this.#seek(decodeSeekCall(payload)))
      case RpcMethod.TIME_OFFSET:
        return encodePosition(this.#resolve({ kind: 'time', ms: decodeTimeOffsetCall(payload).ms }))
      case RpcMethod.RESOLVE_KEYS: {
        const { ids } = decodeResolveKeysCall(payload)
        this.#state.apply(++this.#index, 1, encodeFence(ids))
        return encodeResolveKeysAnswer(ids.map((id) => this.#state.keyOutcome(id)!))
      }
      case RpcMethod.RELEASE:
        this.#move({ kind: 'release', ...decodeReleaseCall(payload) })
        return encodeJson({})
      case RpcMethod.LEASE:
        return encodeLeaseAnswer(this.#lease(decodeLeaseCall(payload)))
      case RpcMethod.TRIM:
        this.trim(decodeTrimCall(payload).logStart)
        return encodeJson({})
      case RpcMethod.SETTLE:
        return encodeRanges(this.#settle(decodeSettleCall(payload)))
      case RpcMethod.AWAIT_LEASE:
        return this.#awaitLease(decodeAwaitLeaseCall(payload))
      case RpcMethod.HELD:
        return this.#held(decodeHeldCall(payload))
      case RpcMethod.MEMBER:
        return this.#member(decodeMemberCall(payload))
      case RpcMethod.MEMBERS:
        return encodeJson(this.#members.view(performance.now()))
      case RpcMethod.AWAIT: {
        const { offset, waitMs } = decodeAwaitCall(payload)
        return this.#await(offset, waitMs)
      }
      default:
        throw new BrokerError('INVALID_REQUEST', `a partition has no call ${method}`, { component: 'broker' })
    }
  }

  #member({ silenceMs, ...sign }: MemberCall): Uint8Array {
    const times = { now: performance.now(), date: Date.now() }
    if (silenceMs === 0) this.#members.leave(sign.member)
    const partitions = this.#siblings()
    return encodeJson(silenceMs === 0 ? [] : this.#members.show({ ...sign, silenceMs }, partitions, times))
  }

  #isEmpty({ consumerId, isLeased, skipDeleted }: IsEmptyCall): boolean {
    if (isLeased) return this.#state.leases(consumerId, Date.now() + this.aheadMs).next().from >= this.end
    const { from, skipped } = this.#state.unread(consumerId)
    return from >= this.end && (skipped === 0 || skipDeleted)
  }

  #position({ consumerId }: { readonly consumerId: number }): PositionAnswer {
    return {
      logStart: this.#state.logStart,
      end: this.end,
      cursor: this.#state.unread(consumerId).from,
      unread: this.#state.countUnread(consumerId),
      takesMessages: true,
    }
  }

  /** Changes a byte of a stored batch, behind its checksum's back. */
  corrupt(batchNumber: number): void {
    const batch = this.#batches[batchNumber]!
    batch[batch.length - 1]! ^= 0xff
  }

  /** Deletes everything before `logStart`. */
  trim(logStart: number): void {
    this.#state.apply(++this.#index, 1, encodeTrim(logStart))
  }

  /** Takes no messages any more, as its log says. */
  closeForGood(): void {
    this.#state.apply(++this.#index, 1, encodeClose())
  }

  /** Lets those go who wait for messages. */
  close(): void {
    this.#isClosed = true
    for (const wake of this.#waiters) wake()
  }

  #produce(batch: Uint8Array, acks: Durability): Uint8Array {
    const header = verifyRecordBatch(batch)
    const plan = new LeaderProjection(this.#state).planAppend(header)
    if (plan.kind === 'stale')
      throw new BrokerError('STALE_SEQUENCE', 'a newer batch is stored', {
        component: 'broker',
        outcome: 'no',
      })
    if (plan.kind === 'closed')
      throw new BrokerError('PARTITION_CLOSED', 'it takes no messages', {
        component: 'broker',
        outcome: 'no',
      })
    const repeated = new Map(
      readDedupEntries(batch).flatMap(({ id }, i) => {
        const known = this.#state.keyOutcome(id)
        return known === undefined ? [] : [[i, known] as const]
      }),
    )
    if (plan.kind === 'append' && repeated.size > 0) return encodeProduceAnswer({ repeated })
    const duplicate = plan.kind === 'duplicate'
    if (!duplicate) {
      const command = encodeAppend(batch)
      stampBatch(batchOf(command), toOffset(plan.baseOffset), 1)
      stampAppendTime(batchOf(command), Date.now())
      this.#state.apply(++this.#index, 1, command)
      this.#batches.push(batchOf(command))
      this.#bases.push(plan.baseOffset)
      for (const wake of this.#waiters) wake()
    }
    return encodeProduceAnswer({
      baseOffset: plan.baseOffset,
      endOffset: this.end,
      duplicate,
      durability: duplicate ? 'quorum' : acks,
    })
  }

  #fetch(call: FetchCall): FetchAnswer {
    const { consumerId, requestId, holder } = call
    const { logStart } = this.#state
    const earlier = this.#earlierGrant(call)
    const unread = this.#state.unread(consumerId)
    if (earlier === undefined && unread.skipped > 0 && !call.skipDeleted && !call.lookupOnly)
      throw new BrokerError(
        'OFFSET_OUT_OF_RANGE',
        `the consumer is at ${unread.position}, before ${logStart}`,
        { component: 'broker', outcome: 'no' },
      )
    if (earlier !== undefined && call.autoAck) this.#move({ kind: 'hold', consumerId, requestId, holder })
    const limit = call.lookupOnly ? 0 : Math.min(this.end, unread.from + call.messagesMax, unread.until)
    const to = earlier?.to ?? Math.max(unread.from, limit)
    const from = earlier === undefined ? unread.from : Math.min(Math.max(earlier.from, logStart), to)
    if (call.autoAck && earlier === undefined && to > from)
      this.#move({ kind: 'grant', consumerId, requestId, from, to, holder })
    const skipped = earlier === undefined ? unread.skipped : (earlier.skipped ?? 0) + from - earlier.from
    return {
      from,
      to,
      cursor: this.#state.unread(consumerId).from,
      end: this.end,
      logStart,
      granted: call.autoAck && to > from,
      skipped: to > from || earlier !== undefined ? skipped : 0,
      batches: this.#batchesOf(from, to),
    }
  }

  #read({ offset, messagesMax, bytesMax }: ReadCall): FetchAnswer {
    const { logStart } = this.#state
    if (offset > this.end)
      throw new BrokerError('OFFSET_OUT_OF_RANGE', `offset ${offset} is behind the end ${this.end}`, {
        component: 'broker',
        outcome: 'no',
      })
    const from = Math.max(offset, logStart)
    const wanted = Math.min(this.end, from + messagesMax)
    const batches: Uint8Array[] = []
    let [to, sizeBytes] = [from, 0]
    // The first batch comes whole, whatever its size.
    for (const batch of this.#batchesOf(from, wanted)) {
      if (batches.length > 0 && sizeBytes + batch.length > bytesMax) break
      batches.push(batch)
      sizeBytes += batch.length
      const { baseOffset, recordCount } = readBatchHeader(batch)
      to = Math.min(baseOffset + recordCount, wanted)
    }
    return { from, to, cursor: to, end: this.end, logStart, granted: false, skipped: from - offset, batches }
  }

  #lease(call: LeaseCall): LeaseAnswer {
    const { consumerId, requestId, holder, messagesMax, leaseMs, lookupOnly, hasOthers, order } = call
    const leases = () => this.#state.leases(consumerId, Date.now() + this.aheadMs)
    if (leases().hasReceived(requestId))
      this.#move({ kind: 'release', consumerId, requestId, from: 0, holder, orEarlier: true })
    const parts: LeasedPart[] = []
    const isHeld = order === 'partition' && leases().isBusy(requestId)
    let room = lookupOnly || isHeld ? 0 : messagesMax
    let lastWaits = false
    while (room > 0) {
      const at = Date.now() + this.aheadMs
      const { from, to: until, earlier } = leases().next()
      const isLast = isLastDelivery((earlier?.deliveries ?? 0) + 1, call.deliveriesMax)
      const to = Math.min(from + (isLast ? 1 : room), until, this.end)
      if (from >= to) break
      lastWaits = isLast && (hasOthers || parts.length > 0)
      if (lastWaits) break
      this.#changeLeases({
        ...{ kind: 'lease', consumerId, requestId, from, to, holder, at },
        until: at + leaseMs,
      })
      parts.push({
        ...{ from, to },
        deliveries: (earlier?.deliveries ?? 0) + 1,
        deliveredAt: [...(earlier?.deliveredAt ?? []), at],
        error: earlier?.error ?? '',
      })
      room = isLast ? 0 : room - (to - from)
    }
    const batches = new Set(parts.flatMap(({ from, to }) => this.#batchesOf(from, to)))
    return { parts, skipped: 0, lastWaits, batches: [...batches] }
  }

  #settle({ consumerId, settlement, messages }: SettleCall): readonly LeasedRange[] {
    if (settlement.kind === 'release' || settlement.kind === 'reject' || settlement.kind === 'park')
      throw new BrokerError('UNSUPPORTED_VERSION', `The fake cannot ${settlement.kind} messages.`)
    const now = Date.now() + this.aheadMs
    const refused = this.#changeLeases(
      settlement.kind === 'acknowledge'
        ? { kind: 'acknowledge', consumerId, messages }
        : settlement.kind === 'extend'
          ? { kind: 'extend', consumerId, messages, until: now + settlement.forMs }
          : {
              ...{ kind: 'nack', consumerId, messages, until: now + settlement.afterMs },
              error: settlement.error,
            },
    )
    for (const wake of this.#waiters) wake()
    return refused
  }

  #changeLeases(operation: LeaseOperation): readonly LeasedRange[] {
    const applied = this.#state.apply(++this.#index, 1, encodeLease(operation))
    invariant(applied.kind === 'cursors', 'a lease is a cursor operation')
    return applied.outcomes[0]!.refused ?? []
  }

  async #awaitLease({ consumerId, waitMs, isOrdered }: AwaitLeaseCall): Promise<Uint8Array> {
    const deadline = Date.now() + waitMs
    const isFree = (): boolean => {
      const now = Date.now() + this.aheadMs
      if (isOrdered && this.#state.leases(consumerId, now).isBusy()) return false
      return this.#state.leases(consumerId, now).next().from < this.end
    }
    while (!isFree() && !this.#isClosed && Date.now() < deadline)
      await this.#nextChange(Math.min(deadline - Date.now(), 20))
    return encodePosition(isFree() ? 1 : 0)
  }

  async #held({ consumerId, requestIds, whileCount, waitMs }: HeldCall): Promise<Uint8Array> {
    const deadline = Date.now() + waitMs
    const find = (): readonly HeldRange[] =>
      this.#state.leases(consumerId, Date.now() + this.aheadMs).heldBy(requestIds)
    const isSame = (held: readonly HeldRange[]): boolean =>
      held.reduce((sum, { from, to }) => sum + to - from, 0) >= Math.max(whileCount, 1) &&
      held.every(({ leftMs }) => leftMs > 0)
    let held = find()
    while (isSame(held) && !this.#isClosed && Date.now() < deadline) {
      await this.#nextChange(Math.min(deadline - Date.now(), 20))
      held = find()
    }
    return encodeHeldRanges(held)
  }

  /** What is all deleted by now, or begins with what is and must not, is taken back. */
  #earlierGrant({ consumerId, requestId, holder, skipDeleted }: FetchCall): EarlierGrant | undefined {
    const grant = (): EarlierGrant | undefined =>
      new LeaderProjection(this.#state).earlierGrant(consumerId, requestId)
    const earlier = grant()
    const { logStart } = this.#state
    const isLost = earlier !== undefined && earlier.from < Math.min(logStart, earlier.to)
    if (!isLost || (skipDeleted && earlier.to > logStart)) return earlier
    this.#move({ kind: 'release', consumerId, requestId, from: 0, holder, orEarlier: true })
    return grant()
  }

  #batchesOf(from: number, to: number): readonly Uint8Array[] {
    if (to === from) return []
    const first = this.#bases.findLastIndex((base) => base <= from)
    const end = this.#bases.findIndex((base, i) => i > first && base >= to)
    return this.#batches.slice(first, end < 0 ? undefined : end)
  }

  #seek({ consumerId, requestId, target }: SeekCall): number {
    const offset = this.#resolve(target)
    if (offset > this.end)
      throw new BrokerError('OFFSET_OUT_OF_RANGE', `offset ${offset} is behind the end ${this.end}`, {
        component: 'broker',
        outcome: 'no',
      })
    this.#move({ kind: 'set', consumerId, requestId, offset, forwardOnly: target.kind === 'acknowledge' })
    return this.cursor(consumerId)
  }

  #resolve(target: SeekCall['target']): number {
    switch (target.kind) {
      case 'earliest':
        return this.#state.logStart
      case 'latest':
        return this.end
      case 'time':
        return this.records().find(({ timestamp }) => timestamp >= target.ms)?.offset ?? this.end
      case 'offset':
      case 'acknowledge':
        return target.offset
    }
  }

  #move(operation: FirstCursorOperation): void {
    const applied = this.#state.apply(++this.#index, 1, encodeCursors([operation]))
    invariant(applied.kind === 'cursors', 'a cursor operation is applied as one')
  }

  async #await(offset: number, waitMs: number): Promise<Uint8Array> {
    if (this.end <= offset) await this.#nextChange(waitMs)
    return encodePosition(this.end)
  }

  #nextChange(waitMs: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        clearTimeout(timer)
        this.#waiters.delete(wake)
        resolve()
      }
      const timer = setTimeout(wake, waitMs)
      this.#waiters.add(wake)
    })
  }
}
