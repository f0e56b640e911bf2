const GOLDEN_RATIO = (Math.sqrt(5) - 1) / 2

/** Returns a place in a cycle, from 0 to below 1. Any run of consecutive numbers is spread evenly over the cycle. */
export function phaseOf(number: number): number {
  return (number * GOLDEN_RATIO) % 1
}
