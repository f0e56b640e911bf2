import { decodeRecords, type ScheduledKey, type ScheduleEntry, scheduleEntryOf } from '@sluice/domain'
import { expiryAgeMs, Task } from '@sluice/foundation'
import { arrivalOf } from '@sluice/partition'
import { toClusterTime } from '../replica/append-clock.js'
import type { PartitionLeader, PartitionReplica } from '../replica/partition-replica.js'
import type { ScheduleIndex } from './schedule-index.js'
import { ScheduleDecision } from './schedule-decision.js'
import type { SchedulingParts } from './scheduling-parts.js'

/** A batch is kept for this long, because it holds idempotency keys that the partition must remember. */
const AGE_MIN_MS = 10 * 60_000
const PAGE = { bytesMax: 1024 * 1024, messagesMax: 4000 }
const COPIED_AT_ONCE = 1000
const RETRY_MS = 200
const CLEANING = { name: 'schedule log cleaning', percent: 50, pauseMsMax: 200 }

interface Log {
  readonly replica: PartitionReplica
  readonly index: ScheduleIndex
  /** Starts whatever work is due. */
  wake(): void
}

/**
 * Deletes the oldest page of a schedule log, after copying the messages in it that still wait to the end of the log. A
 * message that waits for a year thus keeps no other entry alive. The copying runs beside the rounds. Only the deletion
 * is a step of the scheduler's loop, because the messages of an unsent round are not copied.
 */
export class LogCleaning {
  readonly #log: Log
  readonly #parts: SchedulingParts
  #copying: Promise<void> | undefined
  /** The page whose messages are copied. Another leadership may lack a replacement for which one was left out. */
  #copied: { readonly leader: PartitionLeader; readonly end: number } | undefined
  /** When the next page may be cleaned, in milliseconds since the epoch. */
  #nextAt = 0
  #isFailing = false

  constructor(log: Log, parts: SchedulingParts) {
    this.#log = log
    this.#parts = parts
  }

  /** When `step` has work, in milliseconds since the epoch. */
  get dueAt(): number {
    if (this.#copied !== undefined) return 0
    return this.#copying === undefined && this.#isNeeded() ? this.#nextAt : Infinity
  }

  /** Forgets a time that was read from a wrong clock. */
  resetTime(): void {
    this.#nextAt = 0
  }

  /** Deletes the copied page, or starts to copy the next one. The newest round must have been sent. */
  async step(decision: ScheduleDecision, now: number): Promise<void> {
    const copied = this.#copied
    this.#copied = undefined
    if (copied?.leader === decision.leader) {
      // The empty round keeps the newest position in the log, for a replica that rebuilds its index.
      await decision.appendAs('compaction', [{ kind: 'round', round: decision.nextRound([], now) }])
      await decision.leader.trim(copied.end)
    } else if (this.dueAt <= now)
      this.#copying = this.#copyPage(decision.leader).then(() => {
        this.#copying = undefined
        this.#log.wake()
      })
  }

  async close(): Promise<void> {
    await this.#copying
  }

  /** Cleaning only a log in which less than half of the entries wait keeps the copying below one write per removed entry. */
  #isNeeded(): boolean {
    const { replica, index } = this.#log
    return replica.nextOffset - replica.logStart > 2 * (index.waitingCount + index.cancelled.count) + 2
  }

  async #copyPage(leader: PartitionLeader): Promise<void> {
    const { clock, logger } = this.#parts
    const { name } = leader.replica.info
    const task = new Task(CLEANING, { owner: name, clock })
    this.#nextAt = clock.now() + RETRY_MS
    try {
      const { keys, end } = await this.#readPage(leader, task)
      if (end === undefined) return
      while (keys.length > 0) {
        if (task.isDue(COPIED_AT_ONCE)) await task.yield()
        const some = keys.splice(0, COPIED_AT_ONCE)
        await ScheduleDecision.run(this.#log, this.#parts, (decision) => this.#copy(decision, some))
      }
      this.#copied = { leader, end }
      this.#isFailing = false
      this.#nextAt = clock.now() + task.pauseMs
    } catch (err) {
      this.#nextAt = clock.now() + RETRY_MS
      const level = this.#isFailing || !leader.isCurrent ? 'debug' : 'warn'
      logger[level]({ err, partition: name }, 'could not clean a schedule log; retrying')
      this.#isFailing = true
    }
  }

  /** Returns the keys that the page adds. `end` is absent if no batch is old enough. */
  async #readPage(
    { replica }: PartitionLeader,
    task: Task,
  ): Promise<{ readonly keys: ScheduledKey[]; readonly end: number | undefined }> {
    const { reader, clock } = this.#parts
    const keys: ScheduledKey[] = []
    let end: number | undefined
    const now = clock.now()
    const ageMs = expiryAgeMs(clock, AGE_MIN_MS)
    if (ageMs === undefined) return { keys, end }
    for (const { bytes, lastOffset } of (await reader.batchesAt(replica, replica.logStart, PAGE)) ?? []) {
      const oldAt = toClusterTime(arrivalOf(bytes), replica.appendLead) + ageMs
      if (oldAt > now && end === undefined) this.#nextAt = Math.max(this.#nextAt, oldAt)
      if (oldAt > now) break
      if (task.isDue()) await task.yield()
      for (const record of decodeRecords(bytes)) {
        if (task.isDue()) await task.yield()
        const entry = scheduleEntryOf(record)
        if (entry.kind === 'add') keys.push([entry.message.dueAt, entry.sequence ?? record.offset])
      }
      end = lastOffset + 1
    }
    return { keys, end }
  }

  async #copy(decision: ScheduleDecision, keys: readonly ScheduledKey[]): Promise<void> {
    const { state } = decision
    const publishing = new Set(state.round?.keys.map(([, sequence]) => sequence))
    const found = await this.#parts.messages.withKeys(state, keys)
    const copies = decision
      .withoutReplaced(found.filter(({ sequence }) => !publishing.has(sequence)))
      .map((message): ScheduleEntry => ({ kind: 'add', message, sequence: message.sequence }))
    if (copies.length > 0) await decision.appendAs('compaction', copies)
  }
}
