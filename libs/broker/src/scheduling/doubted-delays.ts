import {
  readDedupEntries,
  type RecordData,
  scheduledBytes,
  type ScheduledKey,
  type ScheduleEntry,
  scheduleEntryOf,
} from '@sluice/domain'
import type { IndexedMessage } from '@sluice/partition'
import type { ScheduleIndexState } from '@sluice/persistence'
import { CLOCK_TOLERANCE_MS } from '@sluice/service'
import { type MovedKey, moveOf } from './moved-delay.js'
import type { SchedulingParts } from './scheduling-parts.js'

/** Further delays keep their later due time. */
const DELAYS_MAX = 100_000
const PAGE = { bytesMax: 512 * 1024, messagesMax: 1000 }

interface DoubtedDelay {
  readonly key: ScheduledKey
  /** The time from which the delay was counted. */
  readonly startedAt: number
  readonly arrivedAt: number
  readonly sizeBytes: number
}

interface Decision {
  readonly state: ScheduleIndexState
  withoutReplaced(messages: readonly IndexedMessage[]): readonly IndexedMessage[]
  append(entries: readonly ScheduleEntry[], requestIds: undefined, moved: readonly MovedKey[]): Promise<void>
}

/**
 * The delays that were counted from the later time while a clock jump was in doubt. If that time proves wrong, they are
 * moved back. The write manager marks them with a record timestamp after their arrival.
 */
export class DoubtedDelays {
  readonly #parts: SchedulingParts
  readonly #delays: DoubtedDelay[] = []

  constructor(parts: SchedulingParts) {
    this.#parts = parts
  }

  get needsCorrection(): boolean {
    return this.#delays.length > 0 && this.#parts.clock.jump === undefined
  }

  note(batch: Uint8Array, records: readonly (RecordData & { readonly offset: number })[]): void {
    const arrivals = readDedupEntries(batch)
    let part = 0
    for (const [i, record] of records.entries()) {
      while ((arrivals[part + 1]?.first ?? Infinity) <= i) part++
      const arrivedAt = arrivals[part]?.at ?? Infinity
      if (record.timestamp <= arrivedAt || this.#delays.length === DELAYS_MAX) continue
      const entry = scheduleEntryOf(record)
      if (entry.kind !== 'add') continue
      const key = [entry.message.dueAt, record.offset] as const
      this.#delays.push({
        key,
        startedAt: record.timestamp,
        arrivedAt,
        sizeBytes: scheduledBytes(entry.message),
      })
    }
  }

  /** Corrects one page. The newest round must have been sent. */
  async correct(decision: Decision, now: number): Promise<void> {
    const page = this.#firstPage()
    const publishing = new Set(decision.state.round?.keys.map(([, sequence]) => sequence))
    const wrong = page.filter(
      ({ key, startedAt }) => startedAt > now + CLOCK_TOLERANCE_MS && !publishing.has(key[1]),
    )
    const bySequence = new Map(wrong.map((delay) => [delay.key[1], delay]))
    const keys = wrong.map(({ key }) => key)
    const waiting = keys.length === 0 ? [] : await this.#parts.messages.withKeys(decision.state, keys)
    const entries: ScheduleEntry[] = []
    const movedKeys: MovedKey[] = []
    for (const message of decision.withoutReplaced(waiting)) {
      const { sequence, dueAt } = message
      const { startedAt, arrivedAt } = bySequence.get(sequence)!
      const movedTo = Math.min(arrivedAt, now) + dueAt - startedAt
      const move = moveOf(message, movedTo, entries.length)
      entries.push(...move.entries)
      movedKeys.push(...move.keys)
    }
    if (entries.length > 0) await decision.append(entries, undefined, movedKeys)
    this.#delays.splice(0, page.length)
  }

  #firstPage(): readonly DoubtedDelay[] {
    const page: DoubtedDelay[] = []
    let sizeBytes = 0
    for (const delay of this.#delays) {
      sizeBytes += delay.sizeBytes
      if (page.length === PAGE.messagesMax || (page.length > 0 && sizeBytes > PAGE.bytesMax)) break
      page.push(delay)
    }
    return page
  }
}
