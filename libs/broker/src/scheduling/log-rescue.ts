import {
  BrokerError,
  decodeRecords,
  type ScheduledKey,
  scheduledName,
  type ScheduleEntry,
  scheduleEntryOf,
} from '@sluice/domain'
import { Task } from '@sluice/foundation'
import { type IndexedMessage, type OffsetSpan, isInSpans, scheduledKeyOf } from '@sluice/partition'
import type { PartitionReplica } from '../replica/partition-replica.js'
import type { ScheduleIndex } from './schedule-index.js'
import { keyHashesOf, ScheduleDecision } from './schedule-decision.js'
import type { SchedulingParts } from './scheduling-parts.js'

const PAGE_MESSAGES_MAX = 1000

interface Log {
  readonly replica: PartitionReplica
  readonly index: ScheduleIndex
}

/**
 * Makes a schedule log with lost entries agree with its index, which has the last copy of their effects. Otherwise a
 * restore or a rebuilt index would lack their messages, and bring back those that they had cancelled or published.
 */
export class LogRescue {
  readonly #log: Log
  readonly #parts: SchedulingParts
  readonly #task = new Task('schedule log rescue')

  constructor(log: Log, parts: SchedulingParts) {
    this.#log = log
    this.#parts = parts
  }

  /** It is safe to repeat. Returns false if the index itself needs lost entries. @throws BrokerError */
  async run(): Promise<boolean> {
    try {
      await this.#decide((decision) => this.#repeatPosition(decision))
    } catch (error) {
      if (error instanceof BrokerError && error.code === 'MESSAGES_DAMAGED') return false
      throw error
    }
    const gaps = await this.#gaps()
    for await (const records of this.#pages(gaps.at(-1)!.from)) {
      const logged = records.flatMap((record) => {
        const entry = scheduleEntryOf(record)
        return entry.kind === 'add' ? { ...entry.message, sequence: entry.sequence ?? record.offset } : []
      })
      while (logged.length > 0) await this.#decide((decision) => this.#repeatRemovals(decision, logged))
    }
    let from: ScheduledKey | undefined = [0, 0]
    while (from !== undefined) from = await this.#copyPage(from, gaps)
    const hashes = Array.from(this.#log.replica.heldKeys.all(), ({ hash }) => hash)
    while (hashes.length > 0) await this.#decide((decision) => this.#freeKeys(decision, hashes))
    return true
  }

  /** The newest round may be lost. If it has messages, the scheduler soon logs another. */
  async #repeatPosition(decision: ScheduleDecision): Promise<void> {
    if ((decision.state.round?.keys.length ?? 0) === 0)
      await decision.append([{ kind: 'round', round: decision.nextRound([], this.#parts.clock.now()) }])
  }

  /** Includes the trimmed offsets, because cleaning may have copied their messages into a lost batch. */
  async #gaps(): Promise<readonly OffsetSpan[]> {
    const { logStart, flushedOffset } = this.#log.replica
    const gaps = [{ from: 0, to: logStart }]
    let next = logStart
    for await (const records of this.#pages(flushedOffset))
      for (const { offset } of records) {
        if (offset > next) gaps.push({ from: next, to: offset })
        next = offset + 1
      }
    return next < flushedOffset ? [...gaps, { from: next, to: flushedOffset }] : gaps
  }

  async *#pages(to: number): AsyncIterable<ReturnType<typeof decodeRecords>> {
    const { info, logStart } = this.#log.replica
    for await (const run of this.#parts.intactRuns({ groupId: info.groupId, from: logStart, to })) {
      const records: ReturnType<typeof decodeRecords>[number][] = []
      for (const { bytes } of run) {
        if (this.#task.isDue()) await this.#task.yield()
        for (const record of decodeRecords(bytes)) records.push(record)
      }
      while (records.length > 0) {
        if (this.#task.isDue(PAGE_MESSAGES_MAX)) await this.#task.yield()
        yield records.splice(0, PAGE_MESSAGES_MAX)
      }
    }
  }

  /** Takes a page from `logged`, and logs the removal of its messages that the index no longer has. */
  async #repeatRemovals(decision: ScheduleDecision, logged: IndexedMessage[]): Promise<void> {
    const page = logged.splice(0, PAGE_MESSAGES_MAX)
    const indexed = await this.#parts.messages.withKeys(decision.state, page.map(scheduledKeyOf))
    const kept = new Set(indexed.map(({ sequence }) => sequence))
    const removals = page
      .filter(({ sequence }) => !kept.has(sequence))
      .map((message): ScheduleEntry => ({ kind: 'remove', key: scheduledKeyOf(message) }))
    if (removals.length > 0) await decision.append(removals)
  }

  /** Returns the key at which the next page begins. */
  #copyPage(from: ScheduledKey, gaps: readonly OffsetSpan[]): Promise<ScheduledKey | undefined> {
    return this.#decide<ScheduledKey | undefined>(async (decision) => {
      const query = { from, until: Number.MAX_SAFE_INTEGER, countMax: PAGE_MESSAGES_MAX }
      const page = await this.#parts.messages.waiting(decision.state, query)
      const copies = decision
        .withoutReplaced(page.filter(({ sequence }) => isInSpans(sequence, gaps)))
        .map((message): ScheduleEntry => ({ kind: 'add', message, sequence: message.sequence }))
      if (copies.length > 0) await decision.append(copies)
      const last = page.at(-1)
      return last && [last.dueAt, last.sequence + 1]
    })
  }

  /** Takes a page from `hashes`, and frees the dedup keys whose messages the index lacks too. */
  async #freeKeys({ state, leader }: ScheduleDecision, hashes: string[]): Promise<void> {
    const nameOf = (hash: string): string => scheduledName('keyed', hash)
    const named = await this.#parts.messages.named(state, hashes.slice(0, PAGE_MESSAGES_MAX).map(nameOf))
    const inFlight = new Set(keyHashesOf(state.round))
    await leader.holds.free(
      hashes
        .splice(0, named.size)
        .filter((hash) => named.get(nameOf(hash)) === undefined && !inFlight.has(hash))
        .flatMap((hash) => leader.replica.heldKeys.get(hash) ?? [])
        .filter(({ offset, isCancelled }) => offset < state.indexedTo && isCancelled !== true),
    )
  }

  async #decide<T>(decide: (decision: ScheduleDecision) => Promise<T>): Promise<T> {
    if (this.#task.isDue(PAGE_MESSAGES_MAX)) await this.#task.yield()
    return ScheduleDecision.run(this.#log, this.#parts, decide)
  }
}
