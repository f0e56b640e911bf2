import { median } from '@sluice/foundation'
import type { SystemName } from '../peers/system.js'
import { tableLines } from '../table.js'
import { SLOW_SHARE } from './causes.js'
import type { Round, RoundPlan } from './round.js'

const FIGURES = { p50Ms: 'p50', p99Ms: 'p99', p999Ms: 'p99.9', maxMs: 'maximum' } as const
const CAUSES_SHOWN = 12

type Figure = keyof typeof FIGURES

/** Each system's rounds at one rate, in order. */
export type Rounds = ReadonlyMap<SystemName, readonly Round[]>

export interface Goal {
  readonly name: string
  readonly ratio: number
  readonly ratioMax: number
}

export function roundLines(round: Round): string[] {
  const { causes, sideWork } = round
  const figures = figuresOf((figure) => `${FIGURES[figure]} ${round[figure].toFixed(1)} ms`).join(', ')
  const beside = sideWork === undefined ? '' : `, beside ${sideWork}`
  if (causes === undefined) return [figures + beside]
  const headings = ['cause', `share of the slowest ${percent(SLOW_SHARE)}`, 'ran during', 'p50 of those']
  const rows = causes
    .slice(0, CAUSES_SHOWN)
    .map(({ name, slowShare, jobShare, p50Ms }) => [
      name,
      percent(slowShare),
      jobShare === undefined ? '-' : `${percent(jobShare, 1)} of jobs`,
      p50Ms === undefined ? '-' : `${p50Ms.toFixed(1)} ms`,
    ])
  return [figures + beside, ...tableLines(headings, rows)]
}

export function summaryLines(all: Rounds): string[] {
  const medians = [...all].map(([name, rounds]) => [
    `${name}, ms`,
    ...figuresOf((figure) => median(rounds.map((round) => round[figure])).toFixed(1)),
  ])
  const ratios = [...all.keys()]
    .filter((name) => name !== 'sluice')
    .map((name) => [`sluice / ${name}`, ...figuresOf((figure) => ratioOf(all, name, figure).toFixed(2))])
  return tableLines(['median of the rounds', ...Object.values(FIGURES)], [...medians, ...ratios])
}

/** Omits the goals against RabbitMQ if it did not run. */
export function goalsOf(all: Rounds, { beside }: Pick<RoundPlan, 'beside'>): readonly Goal[] {
  const against = (figure: Figure, ratioMax: number): Goal[] =>
    all.has('rabbitmq')
      ? [{ name: `${FIGURES[figure]} against RabbitMQ`, ratio: ratioOf(all, 'rabbitmq', figure), ratioMax }]
      : []
  if (beside === 'bulk') return against('p99Ms', 1)
  const ratio = median(all.get('sluice')!.map(({ p50Ms, p99Ms }) => p99Ms / p50Ms))
  return [...against('p99Ms', 1.5), ...against('p999Ms', 2), { name: 'p99 against p50', ratio, ratioMax: 2 }]
}

export function goalLine({ name, ratio, ratioMax }: Goal): string {
  return `${name}: ${ratio.toFixed(2)} ×, which ${ratio <= ratioMax ? 'meets' : 'misses'} the goal of ${ratioMax} ×`
}

/** Returns the median of the ratios within a round. */
function ratioOf(all: Rounds, other: SystemName, figure: Figure): number {
  return median(all.get('sluice')!.map((round, index) => round[figure] / all.get(other)![index]![figure]))
}

function figuresOf(cell: (figure: Figure) => string): string[] {
  return (Object.keys(FIGURES) as Figure[]).map(cell)
}

function percent(share: number, digits = 0): string {
  return `${(100 * share).toFixed(digits)}%`
}
