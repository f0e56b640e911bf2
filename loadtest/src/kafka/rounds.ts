import { median, messageOf } from '@sluice/foundation'
import { alternate, ratiosOf } from '../alternating-rounds.js'
import { reportGoal } from '../goal.js'
import { print, progress } from '../output.js'
import { spreadOf } from '../peers/comparison.js'
import { untilMachineIsIdle } from '../peers/idle-machine.js'
import { formatRatio } from '../peers/tables.js'
import { markdownTable } from '../table.js'
import type { Comparison, Contender } from './comparisons.js'

export interface Rounds {
  readonly rounds: number
  readonly seconds: number
}

export const verdict = (isMet: boolean): string => (isMet ? 'met' : 'missed')

/** Measures the comparisons, and prints their table. */
export async function compare(
  comparisons: readonly Comparison[],
  rounds: Rounds,
  signal: AbortSignal,
): Promise<void> {
  const contenders = comparisons.flatMap(({ baseline, clients }) => [baseline, ...clients])
  const rates = await measureRounds(contenders, rounds, signal)
  const rows = comparisons.flatMap((comparison) => rowsOf(comparison, rates))
  print(`\n${markdownTable({ headings: ['workload', 'client', 'median msg/s', 'ratio', 'goal'], rows })}\n`)
}

/** Returns msg/s by round. */
async function measureRounds(
  contenders: readonly Contender[],
  { rounds, seconds }: Rounds,
  signal: AbortSignal,
): Promise<ReadonlyMap<Contender, readonly number[]>> {
  const rates = await alternate(contenders, { rounds, hasWarmUp: true }, async (contender, round) => {
    progress(`${round === 0 ? 'warming up' : `round ${round} of ${rounds}`}: ${contender.name}`)
    if (round > 0) await untilMachineIsIdle(signal)
    signal.throwIfAborted()
    return contender.measure(seconds).catch((cause: unknown) => {
      throw new Error(`${contender.name}: ${messageOf(cause)}`, { cause })
    })
  })
  return new Map(contenders.map((contender, i) => [contender, rates[i]!]))
}

/** Returns a row for the baseline and for each client. A ratio divides two results of the same round. */
function rowsOf(
  { title, baseline, clients, ratioMin }: Comparison,
  rates: ReadonlyMap<Contender, readonly number[]>,
): string[][] {
  const base = rates.get(baseline)!
  const ratios = clients.map((client) => spreadOf(ratiosOf(rates.get(client)!, base))!)
  const isMet = ratios.some((ratio) => ratio.median >= ratioMin)
  reportGoal(isMet)
  const cells = (one: Contender): string[] => [one.name, median(rates.get(one)!).toFixed(0)]
  return [
    [title, ...cells(baseline), '', `${ratioMin} ×: ${verdict(isMet)}`],
    ...clients.map((client, i) => ['', ...cells(client), formatRatio(ratios[i]), '']),
  ]
}
