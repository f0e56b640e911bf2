/**
 * Returns a quantile by the nearest-rank method, so the result is always one of the values. Returns 0 if there are none.
 * @param share from 0 to 1, such as 0.99 for the p99
 */
export function quantile(values: readonly number[], share: number): number {
  const sorted = Float64Array.from(values).sort()
  return sorted[Math.max(0, Math.ceil(sorted.length * share) - 1)] ?? 0
}

/** Returns the p50. For an even number of values, that is the lower of the two middle ones. */
export function median(values: readonly number[]): number {
  return quantile(values, 0.5)
}
