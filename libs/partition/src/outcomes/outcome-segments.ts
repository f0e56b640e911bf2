import type { OutcomeSequence } from '@sluice/domain'
import type { LoggedOutcome } from '../consumer/outcome-line.js'

/** The most segments of one final state. Like the following limits, it must be the same on every replica. */
const SEGMENTS_MAX = 64
/** The time span and the size at which the newest segment stops taking outcomes. Either limit suffices. */
const OPEN_MS_MAX = 1000
const OPEN_BYTES_MAX = 256 * 1024
const REBUILT_SEQUENCES = 256

/** Summarises the outcomes of one final state within a range of sequence numbers. They expire together. */
export interface Segment {
  readonly firstSequence: OutcomeSequence
  /** The offsets of all the segment's outcomes are in [from, to). */
  readonly from: number
  readonly to: number
  readonly oldestAt: number
  readonly newestAt: number
  /** The stored size of the outcomes. It does not fall when a single outcome or a part of the segment is removed. */
  readonly bytes: number
}

/** Returns the segments with one more outcome. Both lists are oldest first. */
export function withOutcome(
  segments: readonly Segment[],
  outcome: LoggedOutcome,
  bytes: number,
): readonly Segment[] {
  const added = segmentOf(outcome, bytes)
  const last = segments.at(-1)
  if (last !== undefined && last.bytes < OPEN_BYTES_MAX && outcome.at - last.oldestAt < OPEN_MS_MAX)
    return segments.with(-1, joined(last, added))
  return appended(segments, added)
}

/** Summarises outcomes that are added in any order. */
export class RebuiltSegments {
  readonly #byRange = new Map<number, Segment>()

  add(outcome: LoggedOutcome, bytes: number): void {
    const range = Math.floor(outcome.sequence / REBUILT_SEQUENCES)
    const [added, known] = [segmentOf(outcome, bytes), this.#byRange.get(range)]
    if (known === undefined) this.#byRange.set(range, added)
    else
      this.#byRange.set(
        range,
        known.firstSequence < added.firstSequence ? joined(known, added) : joined(added, known),
      )
  }

  /** Returns the segments, oldest first. */
  all(): readonly Segment[] {
    return [...this.#byRange.values()].sort((a, b) => a.firstSequence - b.firstSequence).reduce(appended, [])
  }
}

function segmentOf({ sequence, offset, at }: LoggedOutcome, bytes: number): Segment {
  return { firstSequence: sequence, from: offset, to: offset + 1, oldestAt: at, newestAt: at, bytes }
}

function appended(segments: readonly Segment[], added: Segment): readonly Segment[] {
  return [...(segments.length < SEGMENTS_MAX ? segments : coarsened(segments)), added]
}

/** Returns the segments without the offsets from `offset` on. */
export function cutAt(segments: readonly Segment[], offset: number): readonly Segment[] {
  return segments.filter(({ from }) => from < offset).map((one) => ({ ...one, to: Math.min(one.to, offset) }))
}

export function bytesOf(segments: readonly Segment[]): number {
  return segments.reduce((sum, { bytes }) => sum + bytes, 0)
}

/** Joins the two neighbours that together cover the smallest share of the time and the bytes. */
function coarsened(segments: readonly Segment[]): readonly Segment[] {
  const whole = segments.reduce(joined)
  const pairs = segments.slice(1).map((second, i) => joined(segments[i]!, second))
  const shares = pairs.map(
    ({ oldestAt, newestAt, bytes }) =>
      (newestAt - oldestAt) / (whole.newestAt - whole.oldestAt + 1) + bytes / whole.bytes,
  )
  const smallest = shares.indexOf(Math.min(...shares))
  return segments.toSpliced(smallest, 2, pairs[smallest]!)
}

function joined(first: Segment, second: Segment): Segment {
  return {
    firstSequence: first.firstSequence,
    from: Math.min(first.from, second.from),
    to: Math.max(first.to, second.to),
    oldestAt: Math.min(first.oldestAt, second.oldestAt),
    newestAt: Math.max(first.newestAt, second.newestAt),
    bytes: first.bytes + second.bytes,
  }
}
