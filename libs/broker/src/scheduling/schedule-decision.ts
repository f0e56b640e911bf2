import {
  BrokerError,
  decodeRecords,
  type DedupEntry,
  encodeRecordBatch,
  type FreedKeys,
  keyHashOfName,
  type KeylessTicket,
  logTicketHash,
  type PublishRound,
  type ScheduledKey,
  type ScheduledMessage,
  type ScheduleEntry,
  scheduleEntryOf,
  scheduleRecord,
  withAppendTime,
  withDedupEntries,
  withFreedKeys,
  withKeylessTickets,
} from '@sluice/domain'
import { randomId, toError } from '@sluice/foundation'
import type { IndexedMessage } from '@sluice/partition'
import type { ScheduleIndexState } from '@sluice/persistence'
import type { EssentialWrite } from '../disk-budget.js'
import type { PartitionLeader, PartitionReplica } from '../replica/partition-replica.js'
import type { GroupCancellations } from './group-cancellations.js'
import type { ScheduleIndex } from './schedule-index.js'
import type { SchedulingParts } from './scheduling-parts.js'
import type { LockPriority } from './index-lock.js'

export type RunDecision = <T>(decide: (decision: ScheduleDecision) => Promise<T>) => Promise<T>

const ROUND_WAIT_MS_MAX = 100

type MovedKey = Omit<DedupEntry, 'id' | 'at' | 'count'>

/**
 * One decision of a schedule log's leader: it reads the index, and appends the entries that follow from it. No other
 * decision runs meanwhile, so only the producers' new messages can be missing from the index. Every entry is therefore
 * valid at its position in the log, and replicas apply it without a condition.
 */
export class ScheduleDecision {
  readonly leader: PartitionLeader
  readonly state: ScheduleIndexState
  readonly #index: ScheduleIndex
  readonly #parts: SchedulingParts
  /** The offsets of this decision's entries by request id. */
  readonly #committed = new Map<string, number>()

  private constructor(
    leader: PartitionLeader,
    state: ScheduleIndexState,
    index: ScheduleIndex,
    parts: SchedulingParts,
  ) {
    this.#index = index
    this.leader = leader
    this.state = state
    this.#parts = parts
  }

  /** Runs a decision once the index is up to date. @throws BrokerError NOT_LEADER */
  static run<T>(
    { replica, index }: { readonly replica: PartitionReplica; readonly index: ScheduleIndex },
    parts: SchedulingParts,
    decide: (decision: ScheduleDecision) => Promise<T>,
    priority?: LockPriority,
  ): Promise<T> {
    const leader = replica.leader()
    return index.upToDate((state) => {
      if (state === undefined || !leader.isCurrent) throw replica.notLeader()
      return decide(new ScheduleDecision(leader, state, index, parts))
    }, priority)
  }

  /** True if a decision that reads several pages should end after the current page. */
  get delaysRound(): boolean {
    return this.#index.roundWaitMs >= ROUND_WAIT_MS_MAX
  }

  /**
   * Returns the named messages that producers have appended since the index was read, including uncommitted ones. They
   * replace the indexed messages with those names. A cancelled name maps to `undefined`.
   * The result is valid only until the next `await`.
   * @throws BrokerError NOT_LEADER, OVERLOADED
   */
  unindexed(): ReadonlyMap<string, IndexedMessage | undefined> {
    const { replica, projection } = this.leader
    const bounds = { messagesMax: Infinity, bytesMax: Infinity, isWhole: true, withProposed: projection }
    const { range, missing } = this.#parts.reader.peek(replica, this.state.indexedTo, bounds)
    if (missing !== undefined)
      throw new BrokerError(
        'OVERLOADED',
        `the index of ${replica.info.name} is lagging; retry with backoff`,
        { component: 'broker' },
      )
    const named = new Map<string, IndexedMessage | undefined>()
    for (const record of range?.batches.flatMap((batch) => decodeRecords(batch)) ?? []) {
      const entry = scheduleEntryOf(record)
      if (entry.kind === 'cancel') named.set(entry.name, undefined)
      else if (entry.kind === 'add' && entry.message.name !== undefined)
        named.set(entry.message.name, { ...entry.message, sequence: entry.sequence ?? record.offset })
    }
    return named
  }

  get groupCancellations(): GroupCancellations {
    return this.#index.groupCancellations
  }

  get movesEnd(): number {
    return this.#index.movesEnd
  }

  /** Returns the messages that no unindexed entry replaces or cancels. The result is valid only until the next `await`. */
  withoutReplaced<Message extends ScheduledMessage>(messages: readonly Message[]): readonly Message[] {
    if (messages.every(({ name }) => name === undefined)) return messages
    const replaced = this.unindexed()
    return messages.filter(({ name }) => name === undefined || !replaced.has(name))
  }

  /** Returns the entries that record these messages as cancelled. Append them together with the cancellations. */
  recordsOfCancelled(messages: readonly IndexedMessage[]): readonly ScheduleEntry[] {
    return this.#index.cancelled.entriesFor(messages)
  }

  /** Returns the round that follows the newest one. Appending it also declares the newest one complete. */
  nextRound(
    keys: readonly ScheduledKey[],
    at: number,
    { names, hasReceipts }: Pick<PublishRound, 'names' | 'hasReceipts'> = {},
  ): PublishRound {
    // Following the clock keeps positions rising even if a forced recovery has lost the log's last rounds.
    const position = Math.max((this.state.round?.position ?? 0) + 1, at)
    return {
      position,
      token: randomId(8),
      at,
      keys,
      names,
      ...(hasReceipts && { hasReceipts }),
      hasSequences: true,
    }
  }

  /**
   * Proposes entries synchronously, as one batch, and resolves when they are committed.
   * @param requestIds the idempotency keys that the partition remembers, each with the index of its entry
   * @param moved the dedup keys that pass to new entries
   * @param freed the hashes of the dedup keys that waiting messages give up
   * @throws BrokerError NOT_LEADER, OVERLOADED
   */
  append(
    entries: readonly ScheduleEntry[],
    requestIds?: ReadonlyMap<string, number>,
    moved?: readonly MovedKey[],
    freed?: readonly string[],
  ): Promise<void> {
    return this.appendAs(undefined, entries, requestIds, moved, freed)
  }

  /** Like `append`, for entries that add no work, and may therefore continue after publishing has stopped. */
  async appendAs(
    write: EssentialWrite | undefined,
    entries: readonly ScheduleEntry[],
    requestIds?: ReadonlyMap<string, number>,
    moved: readonly MovedKey[] = [],
    freed: readonly string[] = [],
  ): Promise<void> {
    const now = this.#parts.clock.now()
    const records = withFreedKeys(
      withKeylessTickets(
        entries.map((entry) => scheduleRecord(entry, now)),
        entries.flatMap(cancellationTickets),
      ),
      this.#freedBy(entries, freed),
    )
    const keys = [
      ...Array.from(requestIds ?? [], ([id, first]) => ({ id, first })),
      ...moved.map((key) => ({ ...key, id: randomId() })),
    ]
      .map((key) => ({ ...key, at: now, count: 1 }))
      .sort((a, b) => a.first - b.first)
    const batch = encodeRecordBatch({ records: withAppendTime(withDedupEntries(records, keys)) })
    const produced = await this.leader.appends.produce(batch, 'quorum', undefined, false, write)
    if ('baseOffset' in produced)
      for (const [id, first] of requestIds ?? []) this.#committed.set(id, produced.baseOffset + first)
  }

  /**
   * Returns the offset of each request's entry, or `undefined` if it has none, and then never will. Call it after `append`.
   * An error is returned only for the requests that this decision has not committed, because its outcome may be `no`.
   */
  async resolve(requestIds: Iterable<string>): Promise<ReadonlyMap<string, number | Error | undefined>> {
    const offsets = new Map<string, number | Error | undefined>(this.#committed)
    const others = [...new Set(requestIds)].filter((id) => !offsets.has(id))
    try {
      const outcomes = others.length === 0 ? [] : await this.leader.appends.resolveKeys(others)
      for (const [i, outcome] of outcomes.entries())
        if (outcome.kind === 'stored') offsets.set(others[i]!, outcome.baseOffset)
    } catch (error) {
      for (const id of others) offsets.set(id, toError(error))
    }
    return offsets
  }

  #freedBy(entries: readonly ScheduleEntry[], freed: readonly string[]): FreedKeys {
    const published = entries.flatMap((entry) => {
      if (entry.kind !== 'round') return []
      const repeated = new Set(keyHashesOf(entry.round))
      return keyHashesOf(this.state.round).filter((hash) => !repeated.has(hash))
    })
    const cancelled = entries.flatMap((entry) =>
      entry.kind === 'cancel' ? (keyHashOfName(entry.name) ?? []) : [],
    )
    return { released: [...published, ...freed], cancelled }
  }
}

/** A ticket outlasts the record of a cancelled job. A record that log cleaning copies already has one. */
function cancellationTickets(entry: ScheduleEntry, index: number): readonly KeylessTicket[] {
  if (entry.kind !== 'add' || entry.sequence !== undefined) return []
  const { cancelled, firstTicket } = entry.message.details
  return cancelled === undefined
    ? []
    : [{ hash: logTicketHash('cancelled', firstTicket!), index, at: cancelled.at }]
}

/** Returns the hashes of the dedup keys that the schedule log holds until the round is complete. */
export function keyHashesOf(round: PublishRound | undefined): readonly string[] {
  return Object.values(round?.names ?? {}).flatMap((name) => keyHashOfName(name) ?? [])
}
