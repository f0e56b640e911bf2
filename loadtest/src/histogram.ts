/** The number of values from `fromMs` (inclusive) to `toMs` (exclusive). */
export interface Bucket {
  readonly fromMs: number
  readonly toMs: number
  readonly count: number
}

/**
 * The ratio of a bucket's upper to lower bound. Logarithmic buckets give all latencies the same relative resolution.
 */
const GROWTH = 2 ** (1 / 4)

/** Returns all buckets from the smallest to the largest value, including empty ones. */
export function histogramOf(valuesMs: Iterable<number>): readonly Bucket[] {
  const counts = new Map<number, number>()
  for (const value of valuesMs) {
    const place = placeOf(value)
    counts.set(place, (counts.get(place) ?? 0) + 1)
  }
  if (counts.size === 0) return []
  const first = Math.min(...counts.keys())
  const last = Math.max(...counts.keys())
  return Array.from({ length: last - first + 1 }, (_, index) => ({
    fromMs: GROWTH ** (first + index),
    toMs: GROWTH ** (first + index + 1),
    count: counts.get(first + index) ?? 0,
  }))
}

/** The lower bound for values, because zero has no logarithm and shorter times cannot be measured. */
const SHORTEST_MS = 0.001

function placeOf(valueMs: number): number {
  const place = Math.floor(Math.log(Math.max(valueMs, SHORTEST_MS)) / Math.log(GROWTH))
  // Rounding in the logarithm can put a value at a bucket's lower bound into the previous bucket.
  return GROWTH ** (place + 1) <= valueMs ? place + 1 : place
}
