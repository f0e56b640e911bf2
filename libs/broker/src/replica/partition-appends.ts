import type { RpcResponse } from '@sluice/contracts'
import {
  appendTimeOf,
  BrokerError,
  type DedupEntry,
  type Durability,
  isDeadLetterBatch,
  isSparse,
  type KeyLookup,
  type KeyOutcome,
  markLogEpoch,
  newLogEpoch,
  NO_IDEMPOTENCY_KEY,
  PRIORITY_HEADER,
  readBatchHeader,
  readCommonHeaders,
  readDedupEntries,
  SCHEDULER_SOURCE,
  type SourcePosition,
  sourcePositionOf,
  stampAppendTime,
  stampBatch,
  stampProducerId,
  toLogAppendTime,
  toOffset,
  untilOf,
  verifyAndFindHeader,
  type WantedKey,
} from '@sluice/domain'
import { invariant, systemRandom } from '@sluice/foundation'
import {
  batchOf,
  dueBatchOperationsOf,
  encodeAdvanceSource,
  encodeAppend,
  encodeAppendInPlace,
  encodeFence,
  encodeHeldKeys,
  encodeRemoveSource,
  type JobTicket,
  type LeaderProjection,
  markPrioritised,
  SOURCES_MAX,
  type StrictSequence,
} from '@sluice/partition'
import type { EssentialWrite } from '../disk-budget.js'
import { toClusterTime } from './append-clock.js'
import type { KeyHolds } from './key-holds.js'
import type { LedReplica } from './led-replica.js'
import type { PartitionProposals } from './partition-proposals.js'
import type { ReplicaLimits } from './replica-limits.js'
import { TransactionRejected } from './transaction-rejected.js'

/** The response for a batch that is stored, by this request or an earlier one. */
export type ProduceResult = Exclude<RpcResponse<'PRODUCE'>, { readonly repeated: unknown }>

/** Documented in `partition-leader.ts`. */
interface Leader {
  readonly replica: LedReplica
  readonly isCurrent: boolean
  readonly projection: LeaderProjection
  readonly holds: KeyHolds
  batchProposed(): void
  barrier(): Promise<void>
  appliedTo(index: number): Promise<void>
}

type Plan = ReturnType<LeaderProjection['planAppend' | 'planSourceAppend']>
type Known = ReturnType<LeaderProjection['keyOutcome']>
type Limits = Pick<ReplicaLimits, 'clock' | 'dedupKeyPolicy' | 'earlyResponses'>

/** Serves produce requests on a partition's leader: rejects duplicates, assigns offsets, and proposes batches to Raft. */
export class PartitionAppends {
  readonly #leader: Leader
  readonly #replica: LedReplica
  readonly #proposals: PartitionProposals
  readonly #limits: Limits
  #logEpoch: number | undefined

  constructor(leader: Leader, proposals: PartitionProposals, limits: Limits) {
    this.#leader = leader
    this.#replica = leader.replica
    this.#proposals = proposals
    this.#limits = limits
  }

  /**
   * Appends a batch, and resolves once it is committed and applied. If any of its idempotency or dedup keys are
   * already known, nothing is stored and the result lists them.
   * @param acks with `leader`, a new batch outside a transaction may be acknowledged as soon as it is on this broker's
   * disk; a duplicate is always acknowledged only after the original is committed
   * @param strict given for a Kafka producer, whose batches are deduplicated only by their sequence numbers
   * @param inPlace the log may keep and change the batch's memory and the byte before it; otherwise the batch is copied
   * before this returns
   * @param write given for a batch that may continue during a shortage
   * @throws BrokerError CORRUPT_BATCH, OVERLOADED, NOT_LEADER, STALE_SEQUENCE, SOURCE_BEHIND, SOURCE_LIMIT
   * @throws TransactionRejected
   */
  async produce(
    batch: Uint8Array,
    acks: Durability = 'quorum',
    strict?: StrictSequence,
    inPlace = false,
    write?: EssentialWrite,
  ): Promise<RpcResponse<'PRODUCE'>> {
    const header = readBatchHeader(batch)
    const hasPriority = verifyAndFindHeader(batch, header, PRIORITY_HEADER)
    if (isSparse(header))
      throw new BrokerError('CORRUPT_BATCH', 'a produced batch must have a message at every offset', {
        component: 'broker',
        outcome: 'no',
      })
    const { projection } = this.#leader
    // A batch is deduplicated either by its producer's sequence number or by its source position.
    const source = header.producerId < 0n ? sourcePositionOf(batch) : undefined
    const shortage = this.#shortageFor(batch, source, write)
    if (shortage !== undefined) throw new BrokerError('OVERLOADED', shortage, { component: 'broker' })
    const plan =
      source === undefined ? projection.planAppend(header, strict) : projection.planSourceAppend(source)
    if (plan.kind !== 'append') return this.#decline(plan, header.recordCount)
    const { appendTime } = this.#replica
    const logAppendTime = this.#replica.rules.hasLogAppendTime
      ? toClusterTime(appendTime, this.#replica.appendLead)
      : undefined
    const stored = logAppendTime === undefined ? batch : toLogAppendTime(batch, logAppendTime)
    const common = readCommonHeaders(stored)
    const entries = readDedupEntries(stored, header, common.packedEntries)
    const repeated = strict === undefined ? this.#repeated(projection, entries, source) : undefined
    if (repeated !== undefined) {
      if (await this.#awaitOriginals(repeated.index)) return this.produce(batch, acks, strict, inPlace, write)
      // A deposed leader would not know that a key has become free.
      if (this.#replica.heldKeys.size > 0) {
        await this.#leader.holds.keep(keptAmong(entries, repeated.known))
        await this.#leader.barrier()
      }
      return { repeated: repeated.known }
    }
    const isKeyed = entries.some(({ keyHash }) => keyHash !== undefined)
    const heldCount = isKeyed
      ? entries.filter(({ hold }) => hold !== undefined && hold.isMoved !== true).length
      : 0
    const evicting = heldCount > 0 ? this.#leader.holds.checkRoom(heldCount, isRelease(source)) : undefined
    if (evicting !== undefined) return evicting.then(() => this.produce(batch, acks, strict, inPlace, write))
    if (isKeyed) this.#checkWindowRoom(entries, plan.baseOffset - this.#replica.nextOffset)
    const { principal, alias } = ownershipOf(strict)
    const command =
      inPlace && principal === undefined ? encodeAppendInPlace(stored) : encodeAppend(stored, principal)
    if (hasPriority) markPrioritised(command)
    const logged = batchOf(command)
    if (alias !== undefined) stampProducerId(logged, alias)
    stampBatch(logged, toOffset(plan.baseOffset), this.#replica.term)
    this.#logEpoch ??= markLogEpoch(newLogEpoch(this.#limits.clock.now(), systemRandom()))
    stampAppendTime(logged, appendTime, this.#logEpoch, common)
    invariant(
      alias === undefined || appendTimeOf(logged) !== undefined,
      'a batch with an alias gets its checksum with its append time',
    )
    const isEarly =
      acks === 'leader' &&
      strict?.transactionalId === undefined &&
      this.#limits.earlyResponses.hasRoomFor(command.length)
    const { index, decided } = this.#proposals.propose(command, { mayWait: isEarly })
    const identity = alias === undefined ? header : { ...header, producerId: alias }
    projection.appended(index, identity, plan.baseOffset, entries, principal)
    if (heldCount > 0) this.#leader.holds.proposed(index, heldCount)
    if (hasPriority) projection.prioritised(plan.baseOffset)
    if (source !== undefined) {
      projection.sourceChanged(index, source.id, { ...source, baseOffset: plan.baseOffset })
      const operations = dueBatchOperationsOf(logged)
      if (operations.length > 0) projection.moved(index, operations)
    }
    projection.keepBatch(plan.baseOffset, logged)
    this.#leader.batchProposed()
    if (isEarly) {
      const onPersisted = (done: () => void): void => this.#replica.group.onPersisted(index, done)
      const durability = await this.#limits.earlyResponses.wait(command.length, decided, onPersisted)
      return this.#produced(plan.baseOffset, header.recordCount, {
        duplicate: false,
        durability,
        logAppendTime,
      })
    }
    const applied = await decided
    invariant(applied.kind === 'appended', 'the log entry of a produced batch is applied as an append')
    // The batch is committed, so the end of the term must not fail the request.
    if (isKeyed && this.#leader.isCurrent) this.#bindGroups(entries)
    return this.#produced(applied.batch.baseOffset, header.recordCount, { duplicate: false, logAppendTime })
  }

  /**
   * Returns the outcome of the messages that an earlier produce attempt may have sent with these idempotency keys.
   * Unknown keys are blocked (fenced), so that a delayed attempt can never store their messages. Resolves once the
   * outcome is committed.
   * @throws BrokerError NOT_LEADER, OVERLOADED
   */
  async resolveKeys(ids: readonly string[]): Promise<readonly KeyOutcome[]> {
    const { projection } = this.#leader
    const known = ids.map((id) => this.#keyOutcome(projection, id))
    const unknown = ids.filter((_id, i) => known[i] === undefined)
    const last = known.reduce((max, one) => Math.max(max, one?.index ?? 0), 0)
    if (unknown.length > 0) {
      const { index, decided } = this.#proposals.propose(encodeFence(unknown))
      projection.fenced(index, unknown)
      await decided
    } else await this.#leader.appliedTo(last)
    return known.map((one) => one?.known ?? { kind: 'fenced' })
  }

  /**
   * Looks up the messages that were stored with these dedup key hashes.
   * @param keysOf returns the same keys as strings, which only a partition with held keys needs
   * @throws BrokerError NOT_LEADER
   */
  async findDedupKeys(
    keyHashes: Uint8Array,
    keysOf: () => readonly WantedKey[],
  ): Promise<readonly KeyLookup[]> {
    let keys: readonly WantedKey[] | undefined
    const lookups = await this.#find(() => {
      const expiredAt = this.#limits.dedupKeyPolicy.windowStart(this.#replica.info, this.#replica.dedupTime)
      const found = this.#leader.projection.dedupKeyOutcomes(keyHashes, expiredAt)
      if (this.#replica.heldKeys.size === 0) return found
      return (keys ??= keysOf()).map((key, i) => found[i] ?? this.#holderOf(key))
    })
    const kept = keys?.filter(({ until }, i) => until === 'removed' && lookups[i]!.kind === 'stored')
    if (kept !== undefined) await this.#leader.holds.keep(kept.map(({ hash }) => hash))
    return lookups
  }

  /** Like `findDedupKeys`, for idempotency keys. */
  findIdempotencyKeys(ids: readonly string[]): Promise<readonly KeyLookup[]> {
    return this.#find(() => ids.map((id) => this.#keyOutcome(this.#leader.projection, id)))
  }

  async #find(lookUp: () => readonly Known[]): Promise<readonly KeyLookup[]> {
    // A deposed leader may lack the newest keys.
    await this.#leader.barrier()
    let found = lookUp()
    while (await this.#awaitOriginals(found.reduce((max, one) => Math.max(max, one?.index ?? 0), 0)))
      found = lookUp()
    const missing = { kind: 'missing' } as const
    return found.map((one) => (one?.known.kind === 'stored' ? one.known : missing))
  }

  /**
   * Waits until the originals that a lookup has found are committed. Returns true if the lookup must be repeated,
   * because one of them may be a unique job that was already late.
   */
  async #awaitOriginals(index: number): Promise<boolean> {
    const wasProposed = index > this.#replica.appliedIndex
    const { nextOffset } = this.#replica
    await this.#leader.appliedTo(index)
    return wasProposed && this.#replica.heldKeys.mayHaveDeadlinesFrom(nextOffset)
  }

  /**
   * Removes a source's position, and resolves once that is committed. Any batch of that source then counts as new.
   * @throws BrokerError NOT_LEADER, OVERLOADED
   */
  async removeSource(id: string): Promise<void> {
    const { projection } = this.#leader
    const { index, decided } = this.#proposals.propose(encodeRemoveSource(id))
    projection.sourceChanged(index, id, undefined)
    await decided
  }

  /**
   * Stores the position of a source's batch whose messages were all duplicates.
   * @throws BrokerError NOT_LEADER, OVERLOADED, SOURCE_BEHIND, SOURCE_LIMIT
   */
  async advanceSource(source: SourcePosition): Promise<ProduceResult> {
    const { projection } = this.#leader
    const plan = projection.planSourceAppend(source)
    if (plan.kind !== 'append') return this.#decline(plan, 0)
    const { index, decided } = this.#proposals.propose(encodeAdvanceSource(source))
    projection.sourceChanged(index, source.id, { ...source, baseOffset: plan.baseOffset })
    await decided
    return this.#produced(plan.baseOffset, 0, { duplicate: false })
  }

  /** @throws BrokerError NOT_LEADER, OVERLOADED */
  async addTickets(added: readonly Omit<JobTicket, 'appendedAt'>[]): Promise<void> {
    const appendedAt = this.#replica.appendTime
    await this.#proposals.propose(encodeHeldKeys({ tickets: added.map((row) => ({ ...row, appendedAt })) }))
      .decided
  }

  #shortageFor(
    batch: Uint8Array,
    source: SourcePosition | undefined,
    write: EssentialWrite | undefined,
  ): string | undefined {
    const { shortage } = this.#replica
    if (shortage === undefined) return undefined
    // A new leader of a schedule log sends the last round again, which stores nothing.
    if (source !== undefined && this.#leader.projection.planSourceAppend(source).kind !== 'append')
      return undefined
    write ??= isRelease(source) ? 'releases' : isDeadLetterBatch(batch) ? 'dead-letters' : undefined
    return write === undefined ? shortage : this.#replica.shortageFor(write, batch.length)
  }

  /** Returns the position of a batch that is already stored, and rejects any other. */
  async #decline(plan: Exclude<Plan, { readonly kind: 'append' }>, count: number): Promise<ProduceResult> {
    if (plan.kind === 'rejected') {
      // The error is fatal to a producer, and a deposed leader may not know its transaction.
      await this.#leader.barrier()
      throw new TransactionRejected(plan.fault, this.#replica.info.name)
    }
    if (plan.kind === 'behind') {
      await this.#leader.appliedTo(plan.index)
      throw this.#behind(plan.known)
    }
    if (plan.kind === 'too-many-sources')
      throw new BrokerError(
        'SOURCE_LIMIT',
        `partition ${this.#replica.info.name} already has ${SOURCES_MAX} sources; delete those that are no longer used`,
        { component: 'broker', field: 'source' },
      )
    if (plan.kind === 'stale')
      throw new BrokerError(
        'STALE_SEQUENCE',
        'the batch is out of sequence: a newer batch from this producer is already stored',
        {
          component: 'broker',
        },
      )
    if (plan.kind === 'closed')
      throw new BrokerError(
        'PARTITION_CLOSED',
        `partition ${this.#replica.info.name} is closed and no longer accepts messages`,
        {
          component: 'broker',
          outcome: 'no',
        },
      )
    await this.#leader.appliedTo(plan.index)
    return this.#produced(plan.baseOffset, count, { duplicate: true })
  }

  #behind({ id, position }: SourcePosition): BrokerError {
    return new BrokerError(
      'SOURCE_BEHIND',
      `partition ${this.#replica.info.name} has already stored other messages at position ${position} of source ${id}; continue with a higher position`,
      { component: 'broker', field: 'source' },
    )
  }

  #repeated(
    projection: LeaderProjection,
    entries: readonly DedupEntry[],
    source: SourcePosition | undefined,
  ): { readonly known: ReadonlyMap<number, KeyOutcome>; readonly index: number } | undefined {
    let repeated: Map<number, KeyOutcome> | undefined
    let last = 0
    let expiredAt: number | undefined
    for (const [i, { id, keyHash, hold }] of entries.entries()) {
      // A delayed message has been acknowledged to its producer, so its release is never a duplicate.
      if (isRelease(source) && hold?.isTick !== true) continue
      if (hold?.isMoved === true) continue
      let found = source === undefined ? this.#keyOutcome(projection, id) : undefined
      // Only the held key has the due time of a delayed message.
      if (found !== undefined && hold?.dueAt !== undefined)
        found = this.#holderOf({ hash: keyHash!, until: 'window' }) ?? found
      if (found === undefined && keyHash !== undefined) {
        expiredAt ??= this.#limits.dedupKeyPolicy.windowStart(this.#replica.info, this.#replica.dedupTime)
        found =
          projection.dedupKeyOutcome(keyHash, expiredAt) ??
          this.#holderOf({ hash: keyHash, until: untilOf(hold) }, hold)
      }
      if (found === undefined) continue
      repeated ??= new Map()
      repeated.set(i, found.known)
      last = Math.max(last, found.index)
    }
    return repeated === undefined ? undefined : { known: repeated, index: last }
  }

  /** @throws BrokerError STORAGE_FAILED if the key may be in a missing batch */
  #keyOutcome(projection: LeaderProjection, id: string): Known {
    const known = projection.keyOutcome(id)
    if (known === undefined && id !== NO_IDEMPOTENCY_KEY)
      this.#replica.missingKeys?.check(this.#replica.info, this.#limits.clock.now())
    return known
  }

  #holderOf(key: WantedKey, next?: DedupEntry['hold']): Known {
    const known = this.#replica.heldKeys.size === 0 ? undefined : this.#leader.holds.holderOf(key, next)
    return known && { known, index: 0 }
  }

  #checkWindowRoom(entries: readonly DedupEntry[], uncommittedCount: number): void {
    if (entries.some(({ keyHash, hold }) => keyHash !== undefined && hold === undefined))
      this.#limits.dedupKeyPolicy.checkRoom(
        this.#replica,
        uncommittedCount + entries.length,
        this.#replica.dedupTime,
      )
  }

  /** The sender of a batch may not have known a new group yet. */
  #bindGroups(entries: readonly DedupEntry[]): void {
    const groups = new Set<string>()
    for (const { hold } of entries)
      if (hold?.group !== undefined && hold.consumerId === undefined) groups.add(hold.group)
    for (const group of groups) this.#leader.holds.bind(group)
  }

  #produced(
    baseOffset: number,
    count: number,
    {
      duplicate,
      durability = 'quorum',
      logAppendTime,
    }: Pick<ProduceResult, 'duplicate' | 'logAppendTime'> & { readonly durability?: Durability },
  ): ProduceResult {
    const endOffset = Math.max(this.#replica.nextOffset, baseOffset + count)
    return { baseOffset, endOffset, duplicate, durability, logAppendTime }
  }
}

function isRelease(source: SourcePosition | undefined): boolean {
  return source?.id.startsWith(SCHEDULER_SOURCE) === true
}

/** Returns the key hashes of the duplicates that were published with `dedupUntil: 'removed'`. */
function keptAmong(
  entries: readonly DedupEntry[],
  duplicates: ReadonlyMap<number, KeyOutcome>,
): readonly string[] {
  return entries.flatMap(({ keyHash, hold }, i) =>
    hold?.isKept === true && duplicates.has(i) ? keyHash! : [],
  )
}

/** Returns the principal that a new batch's log entry names, and the id that replaces its producer's. */
function ownershipOf(strict: StrictSequence | undefined): Pick<StrictSequence, 'principal' | 'alias'> {
  if (strict?.alias === undefined) return {}
  return {
    principal: strict.principal,
    alias: strict.transactionalId === undefined ? strict.alias : undefined,
  }
}
