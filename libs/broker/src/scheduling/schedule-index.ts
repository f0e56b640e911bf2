import {
  BrokerError,
  decodeRecords,
  readBatchHeader,
  type ScheduledKey,
  scheduleEntryOf,
  sourcePositionOf,
  topicOfScheduleLog,
} from '@sluice/domain'
import { nextTurn } from '@sluice/foundation'
import { type IndexedMessage, ScheduleChanges, scheduledKeyOf } from '@sluice/partition'
import { type ScheduleIndexState, StaleIndexError } from '@sluice/persistence'
import type { PartitionReplica } from '../replica/partition-replica.js'
import { CancelledDelays } from './cancelled-delays.js'
import { DoubtedDelays } from './doubted-delays.js'
import { GroupCancellations } from './group-cancellations.js'
import type { SchedulingParts } from './scheduling-parts.js'
import { IndexLock, type LockPriority } from './index-lock.js'

/** How much of the log one transaction indexes. It always indexes at least one batch. */
const PAGE = { bytesMax: 512 * 1024, messagesMax: 2000 }
const RECORDS_PER_TURN = 1000
const FIRST_KEY: ScheduledKey = [0, 0]
const NO_KEY: ScheduledKey = [Number.MAX_SAFE_INTEGER, 0]

/**
 * Keeps one replica's index of a schedule log up to date. It indexes committed entries without waiting for their flush to
 * the database. The index is not part of a snapshot: it is rebuilt whenever it does not match the log.
 */
export class ScheduleIndex {
  readonly doubted: DoubtedDelays
  readonly cancelled: CancelledDelays
  readonly groupCancellations: GroupCancellations
  readonly #replica: PartitionReplica
  readonly #parts: SchedulingParts
  #state: ScheduleIndexState | undefined
  /** The replica's `restoreCount` when the index was last compared with the log. */
  #restoreCount = 0
  /**
   * No waiting message has a lower key. Searches start here, so they skip the index entries of published messages that
   * PostgreSQL has not vacuumed yet.
   */
  #floor = FIRST_KEY
  #movesEnd = 0
  /** The reads that wait for the index to reach an offset. */
  readonly #stops = new Map<(state: ScheduleIndexState) => Promise<unknown>, number>()
  readonly #lock: IndexLock

  constructor(replica: PartitionReplica, parts: SchedulingParts) {
    this.#replica = replica
    this.#parts = parts
    this.#lock = new IndexLock(parts.clock)
    this.doubted = new DoubtedDelays(parts)
    this.cancelled = new CancelledDelays(parts)
    this.groupCancellations = new GroupCancellations(parts)
  }

  /** The state of the index, or `undefined` until it has been loaded. */
  get state(): ScheduleIndexState | undefined {
    return this.#state
  }

  /** The state of the index if it has every committed entry. It is valid only until the next `await`. */
  get currentState(): ScheduleIndexState | undefined {
    return this.lag === 0 && this.#restoreCount === this.#replica.restoreCount ? this.#state : undefined
  }

  get roundWaitMs(): number {
    return this.#lock.roundWaitMs
  }

  /** The number of committed entries that are not indexed yet. Before the index is loaded, it is 0. */
  get lag(): number {
    return this.#replica.nextOffset - (this.#state?.indexedTo ?? this.#replica.nextOffset)
  }

  /** The number of indexed messages that are not in a round yet. */
  get waitingCount(): number {
    return Math.max(
      (this.#state?.messageCount ?? 0) - (this.#state?.round?.keys.length ?? 0) - this.cancelled.count,
      0,
    )
  }

  /** No indexed entry from this offset on adds a job that was moved. */
  get movesEnd(): number {
    return this.#movesEnd
  }

  /** No indexed message that is not in a round yet is due before this time. */
  get earliestDueAt(): number {
    return this.#floor[0]
  }

  /**
   * Indexes the committed entries, and then calls `use`, during which the index does not change. Calls run one at a time.
   * @param use receives `undefined` while a follower is still replaying entries that the index already has
   */
  upToDate<T>(
    use: (state: ScheduleIndexState | undefined) => T | Promise<T>,
    priority: LockPriority = 'request',
  ): Promise<T> {
    return this.#lock.run(priority, async () => {
      try {
        return await use(await this.#catchUp())
      } catch (error) {
        if (error instanceof StaleIndexError) this.#state = undefined
        throw error
      }
    })
  }

  /** Lets `store` replace the stored index while nothing uses it. */
  replace(store: () => Promise<void>): Promise<void> {
    return this.#lock.run('request', () => {
      this.#state = undefined
      return store()
    })
  }

  /**
   * Calls `read` while the index has exactly the entries that are committed now. Returns `undefined` if it is past them, or
   * if the log is trimmed first. An index that is rebuilt from there lacks the messages whose copies come later.
   */
  async atCurrentEnd<T>(read: (state: ScheduleIndexState) => Promise<T>): Promise<T | undefined> {
    let result: Promise<T> | undefined
    const { logStart } = this.#replica
    const stop = async (state: ScheduleIndexState): Promise<void> => {
      if (this.#replica.logStart === logStart) await (result = read(state))
    }
    this.#stops.set(stop, this.#replica.nextOffset)
    return this.upToDate(() => result).finally(() => this.#stops.delete(stop))
  }

  /** Returns the first waiting messages that are due by `until`. Call it only within `upToDate`. */
  async first(
    state: ScheduleIndexState,
    until: number,
    countMax: number,
  ): Promise<readonly IndexedMessage[]> {
    const { messages } = this.#parts
    const due = await messages.waiting(state, { from: this.#floor, until, countMax })
    const [first] =
      due.length > 0
        ? due
        : await messages.waiting(state, { from: this.#floor, until: NO_KEY[0], countMax: 1 })
    this.#floor = first === undefined ? NO_KEY : scheduledKeyOf(first)
    return due
  }

  async #catchUp(): Promise<ScheduleIndexState | undefined> {
    const replica = this.#replica
    const end = replica.nextOffset
    for (;;) {
      if (this.#state === undefined || this.#restoreCount !== replica.restoreCount) {
        this.#restoreCount = replica.restoreCount
        this.#floor = FIRST_KEY
        this.#state = undefined
        const loaded = await this.#load()
        if (loaded !== undefined) {
          await this.cancelled.load(loaded)
          await this.groupCancellations.load(loaded)
        }
        this.#movesEnd = loaded?.indexedTo ?? 0
        this.#state = loaded
      }
      const state = this.#state
      for (const [stop, offset] of this.#stops)
        if (offset === state?.indexedTo && this.#stops.delete(stop)) await stop(state).catch(() => undefined)
      if (state === undefined || state.indexedTo >= Math.min(end, replica.nextOffset)) return state
      await this.#indexPage(state)
    }
  }

  async #indexPage(state: ScheduleIndexState): Promise<void> {
    const page = await this.#parts.reader.batchesAt(this.#replica, state.indexedTo, PAGE)
    const end = Math.min(...[...this.#stops.values()].filter((offset) => offset > state.indexedTo))
    const batches = page?.filter(({ lastOffset }, at) => at === 0 || lastOffset < end)
    const last = batches?.at(-1)
    // The log was trimmed past the index, or replaced by a snapshot.
    if (last === undefined || this.#restoreCount !== this.#replica.restoreCount) {
      this.#state = undefined
      return
    }
    const changes = new ScheduleChanges(state.round)
    for (const { bytes } of batches!) {
      const records = decodeRecords(bytes)
      const isFromSource = sourcePositionOf(bytes) !== undefined
      for (const [i, record] of records.entries()) {
        // Rounds wait for this lock, so a large batch is not indexed as a task.
        if (records.length > PAGE.messagesMax && i % RECORDS_PER_TURN === 0) await nextTurn()
        const entry = scheduleEntryOf(record)
        if (entry.kind === 'cancel' && isFromSource) changes.withdraw(entry.name)
        else changes.apply(entry, record.offset)
        if (entry.kind === 'add' && entry.message.details.firstSequence !== undefined)
          this.#movesEnd = record.offset + 1
      }
      this.doubted.note(bytes, records)
    }
    for (const { dueAt, sequence } of changes.added.values())
      if ((dueAt - this.#floor[0] || sequence - this.#floor[1]) < 0) this.#floor = [dueAt, sequence]
    const progress = { indexedTo: last.lastOffset + 1, leaderEpoch: readBatchHeader(last.bytes).leaderEpoch }
    await this.cancelled.noteWithdrawn(state, changes)
    this.#state = await this.#parts.indexes.apply(state, changes, progress)
    this.cancelled.noteApplied(changes)
    this.groupCancellations.noteApplied(changes)
  }

  /** Returns the stored index if it was built from this log, and otherwise a new, empty one. */
  async #load(): Promise<ScheduleIndexState | undefined> {
    const { indexes } = this.#parts
    const replica = this.#replica
    const { groupId, topic } = replica.info
    const stored = await indexes.load(groupId)
    if (stored !== undefined && stored.indexedTo > replica.nextOffset && !replica.isLeading) return undefined
    if (stored !== undefined && stored.indexedTo <= replica.nextOffset && (await this.#matchesLog(stored)))
      return stored
    return indexes.create(groupId, topicOfScheduleLog(topic)!, replica.logStart)
  }

  /** A forced recovery may have replaced the log's last entries with those of a later term. */
  async #matchesLog({ indexedTo, leaderEpoch }: ScheduleIndexState): Promise<boolean> {
    try {
      const bounds = { bytesMax: 1, messagesMax: 1 }
      const last = (await this.#parts.reader.batchesAt(this.#replica, indexedTo - 1, bounds))?.[0]
      return last?.lastOffset === indexedTo - 1 && readBatchHeader(last.bytes).leaderEpoch === leaderEpoch
    } catch (error) {
      // The index has the last copy of the lost entries.
      if (error instanceof BrokerError && error.code === 'MESSAGES_DAMAGED') return true
      throw error
    }
  }
}
