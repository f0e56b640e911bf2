import { hashEach, invariant } from '@sluice/foundation'
import type { OffsetSpan } from './offset-span.js'

export const PRIORITY_SPANS_MAX = 64

/** Ascending offset ranges outside which no retained message has a priority (ADR 83). */
export class PrioritySpans {
  /** Replaced on each change, so snapshots and projections can share it. */
  #spans: readonly OffsetSpan[]
  #drained: readonly OffsetSpan[]

  constructor(spans: readonly OffsetSpan[] = []) {
    this.#spans = spans
    this.#drained = spans
  }

  /** Returns the first span that ends after `offset`. It may begin before `offset`, and before the log start. */
  next(offset: number): OffsetSpan | undefined {
    const spans = this.#spans
    if (spans.length === 0 || spans.at(-1)!.to <= offset) return undefined
    return spans.find(({ to }) => to > offset)
  }

  /** Adds the offsets [from, to), which must not begin before the last span. */
  add(from: number, to: number): void {
    const last = this.#spans.at(-1)
    if (last === undefined || last.to < from) this.#spans = withinLimit([...this.#spans, { from, to }])
    else this.#spans = this.#spans.with(-1, { from: last.from, to: Math.max(last.to, to) })
  }

  trim(logStart: number): void {
    if (this.#spans.length > 0 && this.#spans[0]!.to <= logStart)
      this.#spans = this.#spans.filter(({ to }) => to > logStart)
  }

  snapshot(): readonly OffsetSpan[] | undefined {
    return this.#spans.length === 0 ? undefined : this.#spans
  }

  /** Returns all spans if any has changed. */
  drain(): readonly OffsetSpan[] | undefined {
    if (this.#drained === this.#spans) return undefined
    this.#drained = this.#spans
    return this.#spans
  }

  capture(): Iterable<number> {
    return hashEach(this.#spans)
  }

  checkConsistency(): void {
    invariant(
      this.#spans.length <= PRIORITY_SPANS_MAX &&
        this.#spans.every(({ from, to }, i) => from < to && to < (this.#spans[i + 1]?.from ?? Infinity)),
      'priority spans ascend, and stay within their limit',
    )
  }
}

/** Merges the two closest spans if there is one too many. */
function withinLimit(spans: readonly OffsetSpan[]): readonly OffsetSpan[] {
  if (spans.length <= PRIORITY_SPANS_MAX) return spans
  const gapAfter = (i: number): number => spans[i + 1]!.from - spans[i]!.to
  let closest = 0
  for (let i = 1; i < spans.length - 1; i++) if (gapAfter(i) < gapAfter(closest)) closest = i
  return spans.toSpliced(closest, 2, { from: spans[closest]!.from, to: spans[closest + 1]!.to })
}
