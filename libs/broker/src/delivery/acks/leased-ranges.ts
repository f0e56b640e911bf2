import type { LeasedRange } from '@sluice/contracts'

/** Returns the parts of `messages` that are not in `removed` under the same request id. */
export function withoutRanges(
  messages: readonly LeasedRange[],
  removed: readonly LeasedRange[],
): readonly LeasedRange[] {
  const sorted = removed.toSorted((a, b) => a.from - b.from)
  const rest: LeasedRange[] = []
  for (const { requestId, from, to } of messages) {
    let next = from
    for (const range of sorted) {
      if (range.from >= to) break
      if (range.to <= next || range.requestId !== requestId) continue
      if (next < range.from) rest.push({ requestId, from: next, to: range.from })
      next = range.to
    }
    if (next < to) rest.push({ requestId, from: next, to })
  }
  return rest
}
