import type { Clock } from '@sluice/foundation'

/** The most spans that one consumer has in one partition. */
export const ACK_SPANS_MAX = 128
/** Joining leaves at most this many, so that its cost is shared by many acks. */
const JOINED_SPANS_MAX = 96
/** The share of its age that a job may lose in the first round of joining. Each further round doubles it. */
const FIRST_TOLERANCE = 1 / 16

/** The offsets [from, to), whose latest acks were applied between two monotonic times. */
interface Span {
  readonly from: number
  readonly to: number
  readonly firstMs: number
  readonly lastMs: number
}

/**
 * Gives an upper bound for the finish time of a job with an ordinary ack, which stores no time. Every replica notes when
 * it applies each ack, so the times survive a leader change. They are only in memory, and an ack that was applied
 * earlier counts from when the replica was opened or restored.
 */
export class AckTimes {
  readonly #clock: Clock
  readonly #openedMs: number
  /** By consumer id. The spans ascend and do not overlap. */
  readonly #spans = new Map<number, Span[]>()

  constructor(clock: Clock) {
    this.#clock = clock
    this.#openedMs = clock.monotonic()
  }

  /** Records an ack that the replica has applied at the monotonic time `nowMs`. */
  record(consumerId: number, ranges: readonly Pick<Span, 'from' | 'to'>[], nowMs: number): void {
    let spans = this.#spans.get(consumerId)
    if (spans === undefined) this.#spans.set(consumerId, (spans = []))
    for (const { from, to } of ranges) {
      const span = { from, to, firstMs: nowMs, lastMs: nowMs }
      if (from >= (spans.at(-1)?.to ?? 0)) spans.push(span)
      else overwrite(spans, span)
      if (spans.length <= ACK_SPANS_MAX) continue
      for (let tolerance = FIRST_TOLERANCE; spans.length > JOINED_SPANS_MAX; tolerance *= 2)
        joinSimilar(spans, nowMs, tolerance)
    }
  }

  forget(consumerId: number): void {
    this.#spans.delete(consumerId)
  }

  /** Returns a cluster time by which a completed job had received its latest ack. */
  ackedBy(consumerId: number, offset: number): number {
    const spans = this.#spans.get(consumerId) ?? []
    const span = spans[firstEndingAfter(spans, offset)]
    const atMs = span !== undefined && span.from <= offset ? span.lastMs : this.#openedMs
    return Math.floor(this.#clock.now() - (this.#clock.monotonic() - atMs))
  }
}

/** Returns the index of the first span that ends after an offset, or the number of spans. */
function firstEndingAfter(spans: readonly Span[], offset: number): number {
  let [low, high] = [0, spans.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (spans[middle]!.to > offset) high = middle
    else low = middle + 1
  }
  return low
}

/** Inserts a span, and removes its offsets from the others. */
function overwrite(spans: Span[], span: Span): void {
  const start = firstEndingAfter(spans, span.from)
  let end = start
  while (end < spans.length && spans[end]!.from < span.to) end++
  const parts = [span]
  if (end > start) {
    const [first, last] = [spans[start]!, spans[end - 1]!]
    if (first.from < span.from) parts.unshift({ ...first, to: span.from })
    if (last.to > span.to) parts.push({ ...last, from: span.to })
  }
  spans.splice(start, end - start, ...parts)
}

/**
 * Joins neighbours whose times differ by at most the share `tolerance` of their age. A joined span has the later time,
 * so a job can only appear younger than it is.
 */
function joinSimilar(spans: Span[], nowMs: number, tolerance: number): void {
  let count = 1
  for (let i = 1; i < spans.length; i++) {
    const previous = spans[count - 1]!
    const span = spans[i]!
    const firstMs = Math.min(previous.firstMs, span.firstMs)
    const lastMs = Math.max(previous.lastMs, span.lastMs)
    if (lastMs - firstMs > tolerance * (nowMs - firstMs)) spans[count++] = span
    else spans[count - 1] = { from: previous.from, to: span.to, firstMs, lastMs }
  }
  spans.length = count
}
