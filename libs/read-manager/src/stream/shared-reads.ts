import type { PartitionClient } from '@sluice/broker-client'
import type { Clock } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import { recordsOf } from '../consume/fetched-records.js'
import { MessageJson } from '../consume/message-json.js'
import { joinOpenEvents, openEvents } from './server-events.js'

/** Messages of one partition in a row, as events. */
export interface Piece {
  /** The last event is still open: its id follows, which is another one for each stream. Empty when there is no message. */
  readonly events: Buffer
  readonly count: number
  /** Offset behind the last message. */
  readonly to: number
  /** Offset that the next message of the partition gets. */
  readonly end: number
  /** Messages that were deleted before these. */
  readonly skipped: number
}

interface KeptPiece extends Piece {
  /** When it came, by the monotonic clock. */
  readonly loadedMs: number
}

const MESSAGES_MAX = 1000
const BYTES_MAX = 256 * 1024
/** Of pieces for streams that come a moment later. */
const KEPT_BYTES_MAX = 32 * 1024 * 1024
/** A piece takes about this beside its events. */
const PIECE_OVERHEAD_BYTES = 1024
/** Behind an older piece the partition is asked for what has come since. */
const FRESH_MS = 20

/**
 * Reads for streams. Those that follow a topic want the same messages at the same time: one of them has the messages read and
 * written as events, and all others share that.
 */
export class SharedReads {
  readonly #partitions: Pick<PartitionClient, 'read'>
  readonly #timeoutMs: number
  readonly #clock: Clock
  /** By partition and offset, the oldest first. */
  readonly #pieces = new Map<string, Promise<KeptPiece>>()
  readonly #sizes = new Map<string, number>()
  #keptBytes = 0

  constructor(parts: {
    readonly partitions: Pick<PartitionClient, 'read'>
    readonly timeoutMs: number
    readonly clock: Clock
  }) {
    this.#clock = parts.clock
    this.#partitions = parts.partitions
    this.#timeoutMs = parts.timeoutMs
  }

  /**
   * The next messages from `offset` on; none when the partition has none yet. A stream that is behind gets the pieces of the
   * streams ahead of it together: with one at a time it would go at their pace, and never catch up.
   */
  async read(partition: PartitionInfo, offset: number): Promise<Piece> {
    const freshFromMs = this.#clock.monotonic() - FRESH_MS
    const first = await this.#pieceAt(partition, offset)
    const runs = [first.events]
    let last = first
    let { count } = first
    let sizeBytes = first.events.length
    while (count > 0 && count < MESSAGES_MAX && sizeBytes < BYTES_MAX && last.loadedMs < freshFromMs) {
      // The next read meets the failure again, or tells of the deleted messages.
      const next = await this.#pieceAt(partition, last.to).catch(() => undefined)
      if (next === undefined || next.count === 0 || next.skipped > 0) break
      runs.push(next.events)
      count += next.count
      sizeBytes += next.events.length
      last = next
    }
    if (last === first) return first
    return { events: joinOpenEvents(runs), count, to: last.to, end: last.end, skipped: first.skipped }
  }

  #pieceAt(partition: PartitionInfo, offset: number): Promise<KeptPiece> {
    const key = `${partition.groupId}/${offset}`
    const known = this.#pieces.get(key)
    if (known !== undefined) return known
    const piece = this.#load(partition, offset)
    this.#pieces.set(key, piece)
    piece.then(
      ({ events }) =>
        events.length === 0
          ? this.#pieces.delete(key)
          : this.#keep(key, events.length + PIECE_OVERHEAD_BYTES),
      () => this.#pieces.delete(key),
    )
    return piece
  }

  async #load({ groupId, name }: PartitionInfo, offset: number): Promise<KeptPiece> {
    const answer = await this.#partitions.read(
      groupId,
      { offset, messagesMax: MESSAGES_MAX, bytesMax: BYTES_MAX },
      { timeoutMs: this.#timeoutMs },
    )
    const { to, end, skipped } = answer
    const json = new MessageJson()
    for (const record of recordsOf(answer)) json.add(name, record)
    return {
      events: openEvents(json.each),
      count: json.count,
      to,
      end,
      skipped,
      loadedMs: this.#clock.monotonic(),
    }
  }

  #keep(key: string, sizeBytes: number): void {
    this.#sizes.set(key, sizeBytes)
    this.#keptBytes += sizeBytes
    for (const [oldest, freed] of this.#sizes) {
      if (this.#keptBytes <= KEPT_BYTES_MAX) return
      this.#sizes.delete(oldest)
      this.#pieces.delete(oldest)
      this.#keptBytes -= freed
    }
  }
}
