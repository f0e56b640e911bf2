import { randomBytes } from 'node:crypto'
import type {
  FetchAnswer,
  FetchRequest,
  IsEmptyAnswer,
  IsEmptyRequest,
  PositionAnswer,
  ReadRequest,
  ReleaseRequest,
  SeekTarget,
} from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { invariant, toError } from '@sluice/foundation'
import type { CursorGrant, CursorOperation, EarlierGrant, Unread } from '@sluice/partition'
import { DeliveredTimes } from './delivered-times.js'
import { FetchFences } from './fetch-fences.js'
import { ForgottenDeliveries } from './forgotten-deliveries.js'
import { type MessageRange, PAGES_PER_READ, type PartitionReader } from './partition-reader.js'
import type { PartitionReplica } from './partition-replica.js'

type RequestHolder = Pick<ReleaseRequest, 'consumerId' | 'requestId' | 'holder'>

/** What the partitions that a broker leads have in common for their consumers. */
export class ConsumerFetches {
  readonly reader: PartitionReader
  readonly fences: FetchFences
  readonly forgotten = new ForgottenDeliveries()
  readonly delivered = new DeliveredTimes()

  constructor(reader: PartitionReader, wasDeregistered: (consumerId: number) => boolean) {
    this.reader = reader
    this.fences = new FetchFences(wasDeregistered)
  }

  of(replica: PartitionReplica): PartitionFetches {
    return new PartitionFetches(replica, this)
  }
}

/** The consume side of one partition's leader. */
export class PartitionFetches {
  readonly #replica: PartitionReplica
  readonly #groupId: number
  readonly #reader: PartitionReader
  readonly #fences: FetchFences
  readonly #forgotten: ForgottenDeliveries
  readonly #delivered: DeliveredTimes

  constructor(replica: PartitionReplica, { reader, fences, forgotten, delivered }: ConsumerFetches) {
    this.#replica = replica
    this.#groupId = replica.info.groupId
    this.#reader = reader
    this.#fences = fences
    this.#forgotten = forgotten
    this.#delivered = delivered
  }

  async fetch(request: FetchRequest): Promise<FetchAnswer> {
    this.#fences.pass(this.#groupId, request)
    const earlier = this.#earlierGrant(request)
    if (earlier !== undefined) return this.#giveAgain(request, earlier)
    const forgotten = this.#forgottenOf(request, { orEarlier: true })
    if (forgotten !== undefined) {
      await this.#giveBack(request, forgotten)
      return this.fetch(request)
    }
    if (request.lookupOnly) return this.#lookUp(request)
    if (!request.autoAck) return this.#browse(request)
    return this.#deliver(request)
  }

  /** Whether a fetch would give the consumer nothing, and tell it of no loss. */
  async isEmpty({ consumerId, skipDeleted }: Omit<IsEmptyRequest, 'isLeased'>): Promise<IsEmptyAnswer> {
    const { from, skipped } = this.#replica.projection().unread(consumerId)
    const mayBeEmpty = from >= this.#replica.nextOffset && (skipped === 0 || skipDeleted)
    const empty = mayBeEmpty ? await this.#confirmEmpty(consumerId) : undefined
    return { isEmpty: empty !== undefined, end: empty?.end ?? this.#replica.nextOffset }
  }

  /**
   * Committed messages from an offset on, for whoever reads them. None says only that this broker knows of none.
   * @throws BrokerError OFFSET_OUT_OF_RANGE behind the end
   */
  async read({ offset, ...bounds }: ReadRequest): Promise<FetchAnswer> {
    // Only a leader has one, and has applied by then whatever was committed before.
    this.#replica.projection()
    for (;;) {
      const { logStart, nextOffset: end } = this.#replica
      if (offset > end) throw outOfRange(this.#replica, offset)
      const from = Math.max(offset, logStart)
      const range = from < end ? await this.#reader.read(this.#replica, from, bounds) : nothingAt(from)
      if (range !== undefined)
        return { ...range, cursor: range.to, end, logStart, granted: false, skipped: from - offset }
    }
  }

  /** Offset of the first message of a time or later that is kept; the end when there is none. */
  timeOffset(ms: number): Promise<number> {
    return this.#resolve({ kind: 'time', ms })
  }

  /**
   * Takes back what a request was given and nobody received: whoever asks next is given it. Nothing
   * happens when a later try of the request has it.
   */
  async release(request: ReleaseRequest): Promise<void> {
    this.#fences.released(this.#groupId, request)
    const projection = this.#replica.projection()
    const earlier = projection.earlierGrant(request.consumerId, request.requestId)
    const leases = projection.leases(request.consumerId, this.#replica.appendTime)
    if (earlier === undefined && !leases.hasReceived(request.requestId)) {
      const forgotten = this.#forgottenOf(request, request)
      if (forgotten !== undefined) return this.#giveBack(request, forgotten, request.from)
      // Perhaps released by this very call before its answer was lost: true only once it is committed.
      const onItsWay = projection.cursorIndex(request.consumerId)
      await this.#replica.barrier()
      await this.#replica.appliedTo(onItsWay)
      return
    }
    await this.#replica.moveCursor({ kind: 'release', ...request })
  }

  /** Moves the cursor; repeated with the same request id it answers the same. */
  async seek(request: {
    readonly consumerId: number
    readonly requestId: string
    readonly target: SeekTarget
  }): Promise<number> {
    const { consumerId, requestId, target } = request
    const offset = await this.#resolve(target)
    this.#forgotten.moved(this.#groupId, consumerId)
    const forwardOnly = target.kind === 'acknowledge'
    const moved = await this.#replica.moveCursor({ kind: 'set', consumerId, requestId, offset, forwardOnly })
    // Deliveries that were on their way ahead of the move may have been forgotten meanwhile.
    this.#forgotten.moved(this.#groupId, consumerId)
    this.#delivered.moved(this.#groupId, consumerId)
    return moved.to
  }

  /** The partition's ends and a consumer's position, as of now. */
  async offsets(consumerId: number): Promise<PositionAnswer> {
    this.#replica.projection()
    await this.#replica.barrier()
    return {
      logStart: this.#replica.logStart,
      end: this.#replica.nextOffset,
      cursor: this.#committedStart(consumerId),
      unread: this.#replica.countUnread(consumerId),
      takesMessages: this.#replica.shortage === undefined,
    }
  }

  /** What this request was given before. Looked up at once: an await in between would let its twin pass. */
  #earlierGrant(request: FetchRequest): EarlierGrant | undefined {
    return this.#replica.projection().earlierGrant(request.consumerId, request.requestId)
  }

  /**
   * Without what was deleted since: what was given once and is gone is not given again. When nothing is left of it, or
   * when the consumer wants no gap, it is taken back first: the loss then comes before the next messages.
   */
  async #giveAgain(request: FetchRequest, earlier: EarlierGrant): Promise<FetchAnswer> {
    const { holder } = earlier
    if (request.autoAck && holder !== undefined && holder < request.holder) {
      const held = await this.#replica.moveCursor(holdOf(request))
      // Released in between: there is nothing to give again.
      if (held.to !== earlier.to || held.from !== earlier.from) return this.fetch(request)
    } else await this.#replica.appliedTo(earlier.index)
    // A leader that was replaced might not know of a deletion.
    await this.#replica.barrier()
    const { from: granted, to, skipped = 0 } = earlier
    for (;;) {
      const from = Math.min(Math.max(granted, this.#replica.logStart), to)
      const isLost = from > granted && (from === to || !request.skipDeleted)
      if (isLost && (await this.#takeBack(request))) return this.fetch(request)
      const range = await this.#reader.readExactly(this.#replica, from, to)
      if (range === undefined) continue
      const isCompacted = from < to && range.count === 0
      if (isCompacted && (await this.#takeBack(request))) return this.fetch(request)
      return this.#answer(request.consumerId, range, {
        granted: true,
        skipped: skipped + from - granted,
      })
    }
  }

  /** What the request was given and the partition has forgotten: it is to be given back at once. */
  #forgottenOf(
    { consumerId, requestId, holder }: RequestHolder,
    { orEarlier }: { readonly orEarlier: boolean },
  ): CursorGrant | undefined {
    if (!this.#replica.takesReturns) return undefined
    return this.#forgotten.take(this.#groupId, { consumerId, requestId, holder, orEarlier })
  }

  /** @param start messages before it were delivered */
  async #giveBack(
    { consumerId, requestId }: RequestHolder,
    forgotten: CursorGrant,
    start = 0,
  ): Promise<void> {
    const { to, skipped = 0 } = forgotten
    // With the messages goes the news of those that were deleted before them.
    const from = start > forgotten.from ? start : forgotten.from - skipped
    if (from < to) await this.#replica.moveCursor({ kind: 'return', consumerId, requestId, from, to })
  }

  /** @returns false when the consumer was moved since, so that it does not go back for this request */
  async #takeBack(request: FetchRequest): Promise<boolean> {
    const { consumerId, requestId, holder } = request
    await this.#replica.moveCursor({
      kind: 'release',
      consumerId,
      requestId,
      from: 0,
      holder,
      orEarlier: true,
    })
    return this.#earlierGrant(request) === undefined
  }

  async #lookUp(request: FetchRequest): Promise<FetchAnswer> {
    await this.#replica.barrier()
    this.#fences.pass(this.#groupId, request)
    const earlier = this.#earlierGrant(request)
    if (earlier !== undefined) return this.#giveAgain(request, earlier)
    return this.#nothing(request.consumerId)
  }

  /** For a consumer that acknowledges by itself: shows the next messages and moves nothing. */
  async #browse(request: FetchRequest): Promise<FetchAnswer> {
    await this.#replica.barrier()
    for (;;) {
      const unread = this.#replica.committedUnread(request.consumerId)
      const { from, skipped } = unread
      if (skipped > 0 && !request.skipDeleted) throw behindTheStart(this.#replica, unread)
      if (from >= this.#replica.nextOffset) return this.#nothing(request.consumerId)
      const range = await this.#reader.read(this.#replica, from, request)
      if (range === undefined) continue
      // The partition ends with erased messages, which the consumer cannot acknowledge.
      const { consumerId } = request
      if (range.count === 0 && skipped === 0 && this.#replica.projection().unread(consumerId).from === from) {
        const requestId = randomBytes(16).toString('hex')
        await this.#replica.moveCursor({
          kind: 'set',
          consumerId,
          requestId,
          offset: range.to,
          forwardOnly: true,
        })
        continue
      }
      return this.#answer(request.consumerId, range, { granted: false, skipped })
    }
  }

  /** Takes the next messages for the consumer: whoever asks next gets those behind them. */
  async #deliver(request: FetchRequest): Promise<FetchAnswer> {
    for (let loads = 0; ;) {
      // The caller may have given up meanwhile, and was perhaps told that it was given nothing.
      this.#fences.pass(this.#groupId, request)
      // The same request may be under way twice, and the other one was given something meanwhile.
      const earlier = this.#earlierGrant(request)
      if (earlier !== undefined) return this.#giveAgain(request, earlier)
      const unread = this.#replica.projection().unread(request.consumerId)
      const { from } = unread
      if (unread.skipped > 0 && !request.skipDeleted) {
        await this.#confirmBehind(request.consumerId)
        continue
      }
      if (from >= this.#replica.nextOffset) {
        const empty = await this.#confirmEmpty(request.consumerId)
        if (empty === undefined) continue
        return empty
      }
      // Nothing is awaited between the look at what is unread and the grant: others would be given the same.
      const { messagesMax, bytesMax } = request
      const bounds = { messagesMax, bytesMax, end: unread.until }
      const { range, missing } = this.#reader.peek(this.#replica, from, bounds)
      if (missing !== undefined && (range === undefined || loads < PAGES_PER_READ)) {
        loads++
        await this.#reader.load(this.#replica, missing)
        continue
      }
      invariant(range !== undefined, `offset ${from} is committed`)
      // What came back was compacted away meanwhile: another call, which nobody makes, gets that.
      const isCompacted = range.count === 0
      const given = await this.#replica.moveCursor({
        kind: 'grant',
        consumerId: request.consumerId,
        requestId: isCompacted ? randomBytes(16).toString('hex') : request.requestId,
        from,
        to: range.to,
        holder: request.holder,
      })
      if (isCompacted) continue
      if (given.to !== range.to || given.from !== range.from)
        throw new BrokerError('INTERNAL', 'a grant was not applied as it was planned', {
          component: 'broker',
        })
      const { skipped, forgotten } = given
      if (forgotten !== undefined) this.#forgotten.add(this.#groupId, request.consumerId, forgotten)
      return this.#answer(request.consumerId, range, { granted: true, skipped })
    }
  }

  /**
   * "Nothing left" is said only by a leader that is known to lead still, with nothing on its way that
   * could yet fail and leave messages unread. `undefined`: look again.
   */
  async #confirmEmpty(consumerId: number): Promise<FetchAnswer | undefined> {
    const onItsWay = this.#replica.projection().cursorIndex(consumerId)
    await this.#replica.barrier()
    await this.#replica.appliedTo(onItsWay)
    if (this.#committedStart(consumerId) < this.#replica.nextOffset) return undefined
    return this.#nothing(consumerId)
  }

  /**
   * "Deleted" is said only by a leader that is known to lead still, of what is committed. Returns when it
   * is not so, or not yet. @throws BrokerError OFFSET_OUT_OF_RANGE
   */
  async #confirmBehind(consumerId: number): Promise<void> {
    await this.#replica.appliedTo(this.#replica.projection().cursorIndex(consumerId))
    await this.#replica.barrier()
    const unread = this.#replica.committedUnread(consumerId)
    if (unread.skipped > 0) throw behindTheStart(this.#replica, unread)
  }

  async #resolve(target: SeekTarget): Promise<number> {
    this.#replica.projection()
    await this.#replica.barrier()
    switch (target.kind) {
      case 'earliest':
        return this.#replica.logStart
      case 'latest':
        return this.#replica.nextOffset
      case 'time':
        return Math.max(await this.#reader.offsetAtTime(this.#replica, target.ms), this.#replica.logStart)
      case 'offset':
        if (target.offset < this.#replica.logStart || target.offset > this.#replica.nextOffset)
          throw outOfRange(this.#replica, target.offset)
        return target.offset
      case 'acknowledge':
        // What was read before it was deleted is acknowledged like everything else.
        if (target.offset > this.#replica.nextOffset) throw outOfRange(this.#replica, target.offset)
        return target.offset
    }
  }

  /** First message that the consumer has not been given and that is still there, or will be. */
  #committedStart(consumerId: number): number {
    return this.#replica.committedUnread(consumerId).from
  }

  #nothing(consumerId: number): FetchAnswer {
    const cursor = this.#committedStart(consumerId)
    // Who has lost messages is told with the next ones.
    return this.#answer(consumerId, nothingAt(cursor), { granted: false, skipped: 0 })
  }

  #answer(
    consumerId: number,
    range: MessageRange,
    given: { readonly granted: boolean; readonly skipped: number },
  ): FetchAnswer {
    const { from, to, batches } = range
    return {
      from,
      to,
      batches,
      granted: given.granted,
      skipped: given.skipped,
      cursor: this.#committedStart(consumerId),
      end: this.#replica.nextOffset,
      logStart: this.#replica.logStart,
    }
  }
}

function nothingAt(offset: number): MessageRange {
  return { from: offset, to: offset, batches: [], count: 0 }
}

function outOfRange(replica: PartitionReplica, offset: number): BrokerError {
  return new BrokerError(
    'OFFSET_OUT_OF_RANGE',
    `offset ${offset} is not in ${replica.logStart}…${replica.nextOffset} of ${replica.info.name}`,
    { component: 'broker', field: 'offset' },
  )
}

function holdOf({ consumerId, requestId, holder }: FetchRequest): CursorOperation {
  return { kind: 'hold', consumerId, requestId, holder }
}

export function behindTheStart(
  replica: PartitionReplica,
  { position }: Pick<Unread, 'position'>,
): BrokerError {
  return new BrokerError(
    'OFFSET_OUT_OF_RANGE',
    `messages ${position} to ${replica.logStart - 1} of ${replica.info.name} were deleted before the consumer ` +
      `read them; it goes on where it seeks to, from ${replica.logStart}`,
    { component: 'broker', outcome: 'no' },
  )
}

/** A database that fails while it is read is a failure of this broker's storage, which may pass. */
export function storageFailure(error: unknown): BrokerError {
  if (error instanceof BrokerError) return error
  return new BrokerError('STORAGE_FAILED', `the database could not be read: ${toError(error).message}`, {
    component: 'broker',
    cause: error,
  })
}
