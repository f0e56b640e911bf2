import { encodeJoinedBatch, type Joinable, JOINED_SPAN_MS } from '@sluice/domain'

/** Larger batches hardly compress better, and reading one message reads its whole batch. */
const BYTES_MAX = 192 * 1024
/** Limits the time for which encoding blocks the event loop. */
const RECORDS_MAX = 1024
/** Fewer batches are not worth a log entry. */
const PARTS_MIN = 4

/** Collects consecutive small batches, and decides where a joined batch ends. */
export class BatchJoiner {
  #batches: Joinable[] = []
  #sizeBytes = 0

  /** The base offset of the first batch that is collected but not joined yet. */
  get openFrom(): number | undefined {
    return this.#batches[0]?.parts[0]?.baseOffset
  }

  /** @returns the replacement for the earlier batches, if this one does not fit in with them */
  add(batch: Joinable): Uint8Array | undefined {
    const joined = this.#fits(batch) ? undefined : this.finish()
    this.#batches.push(batch)
    this.#sizeBytes += batch.parts[0]!.sizeBytes
    return joined
  }

  /** @returns the replacement for the collected batches, unless they are too few */
  finish(): Uint8Array | undefined {
    const batches = this.#batches
    this.#batches = []
    this.#sizeBytes = 0
    if (batches.length < PARTS_MIN) return undefined
    return encodeJoinedBatch({
      ...batches[0]!,
      parts: batches.flatMap(({ parts }) => parts),
      records: batches.flatMap(({ records }) => records),
    })
  }

  #fits({ parts, leaderEpoch, logEpoch }: Joinable): boolean {
    const first = this.#batches[0]
    if (first === undefined) return true
    const { baseOffset, arrivedAt } = first.parts[0]!
    const part = parts[0]!
    return (
      leaderEpoch === first.leaderEpoch &&
      logEpoch === first.logEpoch &&
      Math.floor(part.arrivedAt / JOINED_SPAN_MS) === Math.floor(arrivedAt / JOINED_SPAN_MS) &&
      part.lastOffset - baseOffset < RECORDS_MAX &&
      this.#sizeBytes + part.sizeBytes <= BYTES_MAX
    )
  }
}
