import { median } from '@sluice/foundation'

const SLICES = 10

/** The result of repeated measurements. On a busy machine, the best one is closest to the true cost. */
export interface Slices {
  readonly median: number
  readonly best: number
}

/** @param measure measures for the given time. It is called once as JIT warm-up, and then once per slice. */
export function inSlices(forMs: number, measure: (forMs: number) => number): Slices {
  measure(forMs / SLICES)
  const values = Array.from({ length: SLICES }, () => measure(forMs / SLICES))
  return { median: median(values), best: Math.min(...values) }
}
