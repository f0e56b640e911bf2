import { checkDerived, invariant } from '@sluice/foundation'
import { ErrorCode } from '@sluice/kafka-protocol'
import { IdCapacity } from './id-capacity.js'
import type { StoredTransactions } from './stored-transactions.js'
import type { TransactionLimits } from './transaction-limits.js'
import {
  isEnding,
  outcomeIn,
  recordBytes,
  type TransactionalIdRecord,
  type TransactionRecord,
} from './transaction-record.js'
import {
  type AddRequest,
  type AddResult,
  type Ending,
  type EndRequest,
  type EndResult,
  type InitRequest,
  type InitResult,
  type OutcomeQuery,
  type ProducerEpoch,
  type Rejected,
  rejected,
  type TransactionDescription,
} from './transaction-requests.js'
import { TransactionTimer } from './transaction-timer.js'

export type EndCause = 'committed' | 'aborted' | 'timedOut'

interface Environment {
  readonly limits: TransactionLimits
  /** Returns the monotonic time in milliseconds. */
  readonly now: () => number
  /** Returns the time in milliseconds since the epoch. */
  readonly date: () => number
  /** Returns the date by which something with this lifetime expires, or `undefined` while the clock is in doubt. */
  readonly expiryDate: (lifetimeMs: number) => number | undefined
  readonly newProducerId: () => bigint
  /** Returns the cluster's number of forced recoveries and restores. */
  readonly recoveryCount: () => number
  readonly append: (record: TransactionRecord, at: number) => void
  /**
   * Once the records so far are committed, the caller must end the transaction at its partitions, then at its groups,
   * and then call `complete`. A decision of an earlier coordinator has no cause.
   */
  readonly onEnding: (ending: Ending, cause?: EndCause) => void
}

/** What this leadership has seen of a producer in its current epoch. */
interface Session {
  /** When the newest connection that has added participants was accepted. */
  readonly connectedAt: number
  readonly openedCount: number
}

/** The highest epoch of a producer. The last int16 is reserved for fencing it. */
const EPOCH_MAX = 32_766
const EXPIRIES_PER_TICK = 500
const COMPLETION_DELAY_MS = 500
const BUSY = { kind: 'busy' } as const
const FENCED = rejected(
  ErrorCode.PRODUCER_FENCED,
  'A newer producer uses this transactional id, or the coordinator has aborted the transaction.',
)

/**
 * The transactional ids of one partition of the group log, for the duration of one leadership. As with `GroupTable`, the
 * caller must hold back every result until the records that were appended before it are committed.
 *
 * The first transaction of an epoch or a leadership skips one transaction number, and commits its record before `begin`,
 * because a failover can lose a record whose `begin` was committed.
 */
export class TransactionTable {
  readonly #stored: StoredTransactions
  readonly #environment: Environment
  readonly #capacity: IdCapacity
  readonly #loadedAt: number
  readonly #unfinished = new Map<string, TransactionTimer>()
  readonly #sessions = new Map<string, Session>()
  /** The monotonic times of the completions that are not in the log yet, the oldest first. */
  readonly #unlogged = new Map<string, number>()

  /** @param stored the state of the log, which the table takes over */
  constructor(stored: StoredTransactions, environment: Environment) {
    this.#stored = stored
    this.#environment = environment
    this.#capacity = new IdCapacity(environment.limits)
    this.#loadedAt = environment.now()
    // Without a date, the retention starts again.
    const date = environment.expiryDate(environment.limits.retentionMs) ?? -Infinity
    for (const id of stored.names().sort((a, b) => stored.usedAt(a)! - stored.usedAt(b)!)) {
      const record = stored.get(id)!
      this.#track(record, Math.max(date - stored.usedAt(id)!, 0))
      if (isEnding(record)) environment.onEnding(endingOf(record))
    }
  }

  get peakLoad(): ReturnType<IdCapacity['peakLoad']> {
    return this.#capacity.peakLoad(this.#environment.now())
  }

  ids(): string[] {
    return this.#stored.names()
  }

  unfinishedIds(): string[] {
    return [...this.#unfinished.keys()]
  }

  /** Returns the ids with an undecided transaction whose owner matches. */
  openIds(matches: (owner: string) => boolean): string[] {
    return this.unfinishedIds().filter((id) => {
      const { state, owner } = this.#stored.get(id)!
      return state === 'Ongoing' && matches(owner)
    })
  }

  describe(id: string): TransactionDescription | undefined {
    const record = this.#stored.get(id)
    if (record === undefined) return undefined
    const { state, timeoutMs, startedAt, topics, owner, ownerScopes } = record
    const timer = this.#unfinished.get(id)
    const { partitions, groups } = timer === undefined ? { partitions: [], groups: [] } : record
    const ageMs = timer?.elapsedMs(this.#environment.now()) ?? 0
    return {
      transactionalId: id,
      ...producerOf(record),
      state,
      timeoutMs,
      startedAt,
      ageMs,
      partitions,
      groups,
      topics,
      commitsOffsets: record.groups.length > 0,
      owner,
      ownerScopes,
    }
  }

  /** Starts a new epoch, after the previous producer's transaction has been completed or aborted. */
  init(id: string, request: InitRequest): InitResult {
    const invalid = checkInit(id, request, this.#environment.limits)
    if (invalid !== undefined) return invalid
    const known = this.#stored.get(id)
    const raisedBy = request.current === undefined ? null : nameOf(request.current)
    if (known !== undefined && raisedBy !== null && raisedBy !== nameOf(known)) {
      if (raisedBy !== known.raisedBy) return FENCED
      if (known.state === 'Empty' && !this.#predatesRecovery(known))
        return { kind: 'initialised', ...producerOf(known) }
    }
    const keepsProducerId = known !== undefined && known.epoch < EPOCH_MAX && !this.#predatesRecovery(known)
    const record: TransactionalIdRecord = {
      kind: 'transactional-id',
      transactionalId: id,
      clusterId: this.#stored.clusterId,
      owner: request.principal,
      ownerScopes: request.scopes,
      producerId: keepsProducerId ? known.producerId : String(this.#environment.newProducerId()),
      recoveryCount: keepsProducerId ? known.recoveryCount : this.#environment.recoveryCount(),
      epoch: keepsProducerId ? known.epoch + 1 : 0,
      raisedBy,
      timeoutMs: request.timeoutMs,
      state: 'Empty',
      number: known?.number ?? 0,
      startedAt: -1,
      elapsedMs: 0,
      retriesEnd: true,
      partitions: [],
      groups: known?.groups ?? [],
      topics: known?.topics ?? [],
    }
    const full = this.#makeRoom(record)
    if (full !== undefined) return full
    if (known?.state === 'Ongoing') this.#fence({ ...known, raisedBy }, 'aborted')
    if (this.#unfinished.has(id)) return BUSY
    this.#sessions.delete(id)
    this.#write(record)
    return { kind: 'initialised', ...producerOf(record) }
  }

  /** Adds participants to the producer's transaction, and opens one if necessary. */
  add(id: string, request: AddRequest): AddResult {
    const known = this.#recordOf(id, request)
    if (known.kind === 'rejected') return known
    if (isEnding(known)) return BUSY
    const session = this.#sessions.get(id) ?? { connectedAt: -Infinity, openedCount: 0 }
    const open = known.state === 'Ongoing' ? known : this.#nextTransaction(known, session, request)
    const record = withParticipants(open, request)
    if (record !== known) {
      const full = checkSize(record, this.#environment.limits) ?? this.#makeRoom(record)
      if (full !== undefined) return full
      this.#write(record)
    }
    const openedCount = session.openedCount + (open === known ? 0 : 1)
    this.#sessions.set(id, { connectedAt: Math.max(session.connectedAt, request.connectedAt), openedCount })
    const { number, startedAt, timeoutMs } = record
    const beginning = { transactionalId: id, ...producerOf(record), number, startedAt, timeoutMs }
    return { kind: 'added', beginning, mayBeginEarly: openedCount > 1 }
  }

  /** Decides the producer's transaction. A retry gets the same result. */
  end(id: string, request: EndRequest): EndResult {
    const record = this.#recordOf(id, request)
    if (record.kind === 'rejected') return record
    if (record.state === 'Ongoing') {
      if (this.#isStale(record, request)) return { kind: 'stale' }
      this.#decide(record, request.outcome === 'commit' ? 'committed' : 'aborted')
    } else if (outcomeIn(record) !== request.outcome)
      return rejected(
        ErrorCode.INVALID_TXN_STATE,
        `Cannot ${request.outcome} a transaction in the state ${record.state}.`,
      )
    return { kind: 'decided' }
  }

  /** Aborts an undecided transaction, and fences its producer. Returns false if there is none. */
  abort(id: string, producer?: ProducerEpoch): boolean {
    const record = this.#stored.get(id)
    if (record?.state !== 'Ongoing' || nameOf(producer ?? record) !== nameOf(record)) return false
    this.#fence(record, 'aborted')
    return true
  }

  /** Deletes an id as its expiry would. Returns false if it is unknown, or has an unfinished transaction. */
  free(id: string): boolean {
    if (this.#stored.get(id) === undefined || this.#unfinished.has(id)) return false
    this.#delete(id)
    return true
  }

  /**
   * Notes that all participants have ended a transaction. The record is delayed, because the next transaction's first
   * record would queue behind it, and usually replaces it. Without it, a new coordinator only repeats the `end`.
   */
  complete({ transactionalId: id, number, outcome }: Ending): void {
    const record = this.#stored.get(id)!
    invariant(isEnding(record), 'only a decided transaction is completed')
    invariant(record.number === number, 'only the latest transaction is completed')
    this.#apply({ ...record, state: outcome === 'commit' ? 'CompleteCommit' : 'CompleteAbort' })
    this.#unlogged.set(id, this.#environment.now())
  }

  /** Tells a participant how to end a transaction, or that the coordinator will still end it. */
  outcomeFor({
    transactionalId: id,
    producerId,
    number,
    participant,
  }: OutcomeQuery): 'commit' | 'abort' | 'pending' {
    const record = this.#stored.get(id)
    // An earlier transaction has ended at all its logged participants, and any other has no acknowledged data.
    if (record?.producerId !== producerId || record.number !== number) return 'abort'
    if (this.#unfinished.has(id)) return 'pending'
    const isLogged =
      typeof participant === 'number'
        ? record.partitions.includes(participant)
        : record.groups.includes(participant)
    return isLogged && record.state === 'CompleteCommit' ? 'commit' : 'abort'
  }

  /** Applies timeouts and expiry. Call it several times per second. */
  tick(): void {
    const now = this.#environment.now()
    for (const [id, timer] of this.#unfinished) {
      const record = this.#stored.get(id)!
      if (isEnding(record)) continue
      if (this.#predatesRecovery(record)) this.#fence(record, 'aborted')
      else if (timer.elapsedMs(now) >= record.timeoutMs) this.#fence(record, 'timedOut')
      else if (timer.needsSave(now, record.timeoutMs)) this.#write({ ...record, elapsedMs: timer.save(now) })
    }
    for (const [id, completedAt] of this.#unlogged) {
      if (now - completedAt < COMPLETION_DELAY_MS) break
      this.#log(id)
    }
    for (const id of this.#capacity.expired(now, EXPIRIES_PER_TICK)) this.#delete(id)
  }

  /** Recomputes all counters and indexes, which takes as long as a load. @throws InvariantError if one differs */
  checkConsistency(): void {
    const stored = this.#stored
    const ids = stored.names()
    const copy = new TransactionTable(stored, { ...this.#environment, onEnding: () => undefined })
    const sizeBytes = ids.reduce((sum, id) => sum + recordBytes(stored.get(id)!), 0)
    checkDerived("the ids' size", stored.sizeBytes, sizeBytes)
    checkDerived('the unfinished ids', new Set(this.unfinishedIds()), new Set(copy.unfinishedIds()))
    this.#capacity.checkConsistency(copy.#capacity, ids)
    for (const id of [...this.#sessions.keys(), ...this.#unlogged.keys()])
      invariant(stored.get(id) !== undefined, 'a deleted id leaves nothing behind')
  }

  #recordOf(id: string, { producerId, epoch }: ProducerEpoch): TransactionalIdRecord | Rejected {
    const record = this.#stored.get(id)
    if (record?.producerId !== String(producerId))
      return rejected(
        ErrorCode.INVALID_PRODUCER_ID_MAPPING,
        'The transactional id has expired, or has another producer id.',
      )
    return epoch === record.epoch && epoch <= EPOCH_MAX && !this.#predatesRecovery(record) ? record : FENCED
  }

  /**
   * A recovery can roll back this log or a participant. The producer could then commit an earlier transaction than its
   * current one, and participants may know higher epochs and numbers, so its producer id is never used again.
   */
  #predatesRecovery({ recoveryCount }: TransactionalIdRecord): boolean {
    return recoveryCount < this.#environment.recoveryCount()
  }

  #nextTransaction(
    last: TransactionalIdRecord,
    { openedCount }: Session,
    { principal, scopes, retriesEnd }: AddRequest,
  ): TransactionalIdRecord {
    return {
      ...last,
      owner: principal,
      ownerScopes: scopes,
      raisedBy: null,
      state: 'Ongoing',
      // The coordinator that logged the last transaction may have begun the next number without logging it.
      number: last.number + (openedCount === 0 ? 2 : 1),
      startedAt: this.#environment.date(),
      elapsedMs: 0,
      retriesEnd,
      partitions: [],
      groups: [],
    }
  }

  /**
   * EndTxn does not name its transaction, so one that was delayed on an abandoned connection would end the next one
   * (KIP-890). After a failover, any connection from before this leadership may be an abandoned one.
   *
   * A connection counts as abandoned if the producer has added participants over a newer one. The rule for a failover
   * applies until the producer adds another participant. Java's client and `@platformatic/kafka` retry on a new connection.
   * KafkaJS never retries EndTxn, so that rule exempts producers that add participants with version 1, as KafkaJS does.
   * Other clients that use this version are as exposed after a failover as they are with Kafka.
   */
  #isStale({ transactionalId, retriesEnd }: TransactionalIdRecord, { connectedAt }: EndRequest): boolean {
    const session = this.#sessions.get(transactionalId)
    return session === undefined
      ? retriesEnd && connectedAt < this.#loadedAt
      : connectedAt < session.connectedAt
  }

  #fence(record: TransactionalIdRecord, cause: 'aborted' | 'timedOut'): void {
    this.#decide({ ...record, epoch: record.epoch + 1 }, cause)
  }

  #decide(open: TransactionalIdRecord, cause: EndCause): void {
    invariant(open.state === 'Ongoing', 'a transaction is decided once')
    const record: TransactionalIdRecord = {
      ...open,
      state: cause === 'committed' ? 'PrepareCommit' : 'PrepareAbort',
    }
    this.#write(record)
    this.#environment.onEnding(endingOf(record), cause)
  }

  #makeRoom(record: TransactionalIdRecord): Rejected | undefined {
    const charge = { owner: record.owner, sizeBytes: recordBytes(record) }
    const evicted = this.#capacity.toEvict(record.transactionalId, charge, this.#environment.now())
    if (evicted === undefined)
      return rejected(
        ErrorCode.POLICY_VIOLATION,
        "The client's share of the transaction coordinator is full. Use fewer transactional ids.",
      )
    for (const id of evicted) this.#delete(id)
    return undefined
  }

  #write(record: TransactionalIdRecord): void {
    this.#apply(record)
    this.#log(record.transactionalId)
  }

  #apply(record: TransactionalIdRecord): void {
    this.#stored.apply(record, this.#environment.date())
    this.#track(record, 0)
  }

  #log(id: string): void {
    this.#unlogged.delete(id)
    this.#environment.append(this.#stored.get(id)!, this.#stored.usedAt(id)!)
  }

  #track(record: TransactionalIdRecord, idleMs: number): void {
    const { transactionalId: id, owner } = record
    const now = this.#environment.now()
    const isIdle = record.state !== 'Ongoing' && !isEnding(record)
    if (isIdle) this.#unfinished.delete(id)
    else if (!this.#unfinished.has(id)) this.#unfinished.set(id, new TransactionTimer(now, record.elapsedMs))
    this.#capacity.set(
      id,
      { owner, sizeBytes: this.#stored.sizeBytesOf(id) },
      isIdle ? { state: record.state, since: now - idleMs } : undefined,
    )
  }

  #delete(id: string): void {
    invariant(!this.#unfinished.has(id), 'an id with an unfinished transaction is not deleted')
    const record = { kind: 'delete-transactional-id', transactionalId: id } as const
    const at = this.#environment.date()
    this.#stored.apply(record, at)
    this.#environment.append(record, at)
    this.#capacity.delete(id)
    this.#sessions.delete(id)
    this.#unlogged.delete(id)
  }
}

function checkInit(
  id: string,
  { timeoutMs }: InitRequest,
  { nameLengthMax, timeoutMsMax }: TransactionLimits,
): Rejected | undefined {
  if (id === '' || id.length > nameLengthMax)
    return rejected(
      ErrorCode.INVALID_REQUEST,
      `A transactional id must have 1 to ${nameLengthMax} characters.`,
    )
  if (timeoutMs > 0 && timeoutMs <= timeoutMsMax) return undefined
  return rejected(
    ErrorCode.INVALID_TRANSACTION_TIMEOUT,
    `transaction.timeout.ms must be 1 to ${timeoutMsMax}, not ${timeoutMs}. Change it, or SLUICE_KAFKA_TRANSACTION_TIMEOUT_MS_MAX.`,
  )
}

function checkSize(
  record: TransactionalIdRecord,
  { partitionsMax, groupsMax, recordBytesMax }: TransactionLimits,
): Rejected | undefined {
  const { partitions, groups } = record
  if (
    partitions.length <= partitionsMax &&
    groups.length <= groupsMax &&
    recordBytes(record) <= recordBytesMax
  )
    return undefined
  return rejected(
    ErrorCode.POLICY_VIOLATION,
    `A transaction can have ${partitionsMax} partitions and ${groupsMax} groups, whose names must fit in ${recordBytesMax} bytes. Split it.`,
  )
}

/** Returns the same record if it has all the participants. */
function withParticipants(open: TransactionalIdRecord, added: AddRequest): TransactionalIdRecord {
  const partitions = [...new Set([...open.partitions, ...added.partitions])]
  const groups = [...new Set([...open.groups, ...added.groups])]
  if (partitions.length === open.partitions.length && groups.length === open.groups.length) return open
  const replacesTopics = open.partitions.length === 0 && partitions.length > 0
  const topics = [...new Set([...(replacesTopics ? [] : open.topics), ...added.topics])]
  return { ...open, partitions, groups, topics }
}

function producerOf({ producerId, epoch }: TransactionalIdRecord): ProducerEpoch {
  return { producerId: BigInt(producerId), epoch }
}

function nameOf({ producerId, epoch }: ProducerEpoch | TransactionalIdRecord): string {
  return `${producerId}/${epoch}`
}

function endingOf(record: TransactionalIdRecord): Ending {
  const { transactionalId, number, partitions, groups } = record
  return { transactionalId, ...producerOf(record), number, outcome: outcomeIn(record)!, partitions, groups }
}
