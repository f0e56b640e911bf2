import {
  CANCELLED_BYTES_MAX,
  CANCELLED_DELAYS_MAX,
  CANCELLED_FROM,
  CANCELLED_TO,
  lastOfFullPage,
  RESULT_RETENTION_MS_DEFAULT,
  type ScheduledKey,
  type ScheduledMessage,
  type ScheduleEntry,
  ticketOf,
  userIdOfName,
} from '@sluice/domain'
import { expiryTime } from '@sluice/foundation'
import { type IndexedMessage, type ScheduleChanges, scheduledKeyOf } from '@sluice/partition'
import type { ScheduleIndexState } from '@sluice/persistence'
import type { SchedulingParts } from './scheduling-parts.js'

const PAGE_RECORDS_MAX = 500
const EXPIRY_GAP_MS = 60_000

interface Decision {
  appendAs(write: 'cancellations', entries: readonly ScheduleEntry[]): Promise<void>
}

/** Tracks the records of cancelled jobs in a schedule log's index. Lists read them, and they are never due. */
export class CancelledDelays {
  readonly #parts: SchedulingParts
  /** By sequence. */
  readonly #keys = new Map<number, ScheduledKey>()
  /** The records of a source's cancellations by ticket. Every replica keeps them until the leader has logged them. */
  readonly #unlogged = new Map<string, ScheduledMessage>()
  /** On the monotonic clock. */
  #expireAt = 0

  constructor(parts: SchedulingParts) {
    this.#parts = parts
  }

  get count(): number {
    return this.#keys.size
  }

  get keys(): Iterable<ScheduledKey> {
    return this.#keys.values()
  }

  get needsUpkeep(): boolean {
    return this.#unlogged.size > 0 || (this.count > 0 && this.#parts.clock.monotonic() >= this.#expireAt)
  }

  async load(state: ScheduleIndexState): Promise<void> {
    this.#keys.clear()
    if (state.messageCount === 0) return
    for (let from: ScheduledKey = [CANCELLED_FROM, 0]; ;) {
      const page = await this.#parts.messages.waiting(state, {
        from,
        until: CANCELLED_TO,
        countMax: PAGE_RECORDS_MAX,
      })
      for (const record of page) this.#keys.set(record.sequence, scheduledKeyOf(record))
      const last = lastOfFullPage(page, PAGE_RECORDS_MAX)
      if (last === undefined) return
      from = [last.dueAt, last.sequence + 1]
    }
  }

  /** Finds the messages that a source has cancelled. Call it before the changes are applied to the index. */
  async noteWithdrawn(state: ScheduleIndexState, { withdrawn, publishing }: ScheduleChanges): Promise<void> {
    const note = (message: IndexedMessage): void => {
      if (this.#unlogged.size < CANCELLED_DELAYS_MAX)
        this.#unlogged.set(ticketOf(message), this.#recordOf(message))
    }
    for (const message of withdrawn.added) note(message)
    const names = [...withdrawn.names]
    if (names.length === 0) return
    const inRound = new Set(publishing.map(([, sequence]) => sequence))
    while (names.length > 0) {
      const named = await this.#parts.messages.named(state, names.slice(0, PAGE_RECORDS_MAX))
      for (const message of named.values())
        if (message !== undefined && !inRound.has(message.sequence)) note(message)
      names.splice(0, named.size)
    }
  }

  noteApplied({ added, published }: ScheduleChanges): void {
    for (const [dueAt, sequence] of published) if (dueAt >= CANCELLED_FROM) this.#keys.delete(sequence)
    for (const message of added.values()) {
      if (message.dueAt < CANCELLED_FROM) continue
      this.#keys.set(message.sequence, scheduledKeyOf(message))
      this.#unlogged.delete(ticketOf(message))
    }
  }

  /** Returns the entries that record the cancellation of these messages, and make room for the records. */
  entriesFor(messages: readonly IndexedMessage[]): readonly ScheduleEntry[] {
    const jobs = messages.filter(({ details }) => details.recurrence === undefined)
    return [...jobs.map((job) => additionOf(this.#recordOf(job))), ...this.#evictions(jobs.length)]
  }

  async logWithdrawn(decision: Decision): Promise<void> {
    const records = [...this.#unlogged.values()]
    if (records.length === 0) return
    const evictions = this.#evictions(records.length)
    while (records.length > 0)
      await decision.appendAs('cancellations', [
        ...records.splice(0, PAGE_RECORDS_MAX).map(additionOf),
        ...evictions.splice(0),
      ])
    this.#unlogged.clear()
  }

  /** Also removes a page of the records that are older than the longest result retention of the topic's groups. */
  async keepUp(decision: Decision, topic: string): Promise<void> {
    if (this.#unlogged.size > 0) return this.logWithdrawn(decision)
    const { clock, metadata } = this.#parts
    this.#expireAt = clock.monotonic() + EXPIRY_GAP_MS
    const periods = [...metadata().consumersOf(topic)]
      .flatMap((id) => metadata().consumer(id)!.leases ?? [])
      .map(({ resultRetentionMs }) => resultRetentionMs ?? RESULT_RETENTION_MS_DEFAULT)
    const keptMs = periods.length === 0 ? RESULT_RETENTION_MS_DEFAULT : Math.max(...periods)
    const before = (expiryTime(clock, keptMs) ?? 0) - keptMs
    const expired = [...this.#keys.values()].filter(([dueAt]) => CANCELLED_TO - dueAt <= before)
    if (expired.length === 0) return
    await decision.appendAs('cancellations', expired.slice(0, PAGE_RECORDS_MAX).map(removalOf))
    if (expired.length > PAGE_RECORDS_MAX) this.#expireAt = 0
  }

  #evictions(addedCount: number): ScheduleEntry[] {
    const excess = this.count + addedCount - CANCELLED_DELAYS_MAX
    if (excess <= 0) return []
    return [...this.#keys.values()]
      .sort(([a], [b]) => b - a)
      .slice(0, excess)
      .map(removalOf)
  }

  #recordOf(message: IndexedMessage): ScheduledMessage {
    return cancelledRecordOf(message, Math.round(this.#parts.clock.now()))
  }
}

export function cancelledRecordOf(message: IndexedMessage, at: number): ScheduledMessage {
  const { name, key, value } = message
  const { headers = {}, dedupKey, isTombstone, ticket, options } = message.details
  return {
    dueAt: CANCELLED_TO - at,
    name: undefined,
    key: key && Buffer.from(key.subarray(0, CANCELLED_BYTES_MAX.key)),
    value: Buffer.from(value.subarray(0, CANCELLED_BYTES_MAX.value)),
    details: {
      headers:
        Buffer.byteLength(JSON.stringify(headers)) <= CANCELLED_BYTES_MAX.headers ? headers : undefined,
      dedupKey,
      isTombstone,
      ticket,
      options,
      firstTicket: ticketOf(message),
      cancelled: { at, sizeBytes: value.length, scheduleId: userIdOfName(name) },
    },
  }
}

function additionOf(message: ScheduledMessage): ScheduleEntry {
  return { kind: 'add', message }
}

function removalOf(key: ScheduledKey): ScheduleEntry {
  return { kind: 'remove', key }
}
