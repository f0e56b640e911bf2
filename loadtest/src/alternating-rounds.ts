import { median } from '@sluice/foundation'
import { print } from './output.js'

export type Measure = (round: number) => Promise<number>

interface RoundCounts {
  readonly rounds: number
  /** Adds a round 0, whose results are discarded. */
  readonly hasWarmUp?: boolean
}

/**
 * Measures the contenders in turn, and reverses their order in every other round, because the speed of a machine drifts.
 * @returns each contender's results by round
 */
export async function alternate<const Contenders extends readonly unknown[], Result>(
  contenders: Contenders,
  { rounds, hasWarmUp = false }: RoundCounts,
  measure: (contender: Contenders[number], round: number) => Promise<Result>,
): Promise<{ readonly [Place in keyof Contenders]: readonly Result[] }> {
  const entries = contenders.map((contender) => ({ contender, results: [] as Result[] }))
  for (let round = hasWarmUp ? 0 : 1; round <= rounds; round++)
    for (const { contender, results } of round % 2 === 0 ? entries.toReversed() : entries) {
      const result = await measure(contender, round)
      if (round > 0) results.push(result)
    }
  return entries.map(({ results }) => results) as { [Place in keyof Contenders]: Result[] }
}

/** Divides the results of the same round. */
export function ratiosOf(dividends: readonly number[], divisors: readonly number[]): number[] {
  return dividends.map((dividend, round) => dividend / divisors[round]!)
}

/** Prints each result, and returns the median ratio of ours to theirs. */
export async function medianRatio(
  ours: Measure,
  theirs: Measure,
  { rounds, unit }: { readonly rounds: number; readonly unit: string },
): Promise<number> {
  const results = await alternate([ours, theirs], { rounds }, async (measure, round) => {
    const result = await measure(round)
    print(`round ${round}, ${measure === ours ? 'measured' : 'reference'}: ${result.toFixed(1)} ${unit}`)
    return result
  })
  return median(ratiosOf(...results))
}
