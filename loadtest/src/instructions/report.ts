import { tableLines } from '../table.js'
import { addShare, type Measure, type Round, type Shares, totalOf } from './protocol.js'

const TITLES: Readonly<Record<Measure, string>> = {
  instructions: 'instructions',
  calls: 'function calls',
  allocatedBytes: 'allocated bytes',
  events: 'events',
  socketWrites: 'socket writes',
  frames: 'broker frames',
  logWrites: 'log writes',
}
const MEASURES = Object.keys(TITLES) as Measure[]
const PACKAGE = /^(?:libs\/[^/]+|node_modules\/(?:@[^/]+\/)?[^/]+|node:_http)/

export function perOperation(round: Round | undefined, measure: Measure): number | undefined {
  const shares = round?.counts[measure]
  return shares === undefined ? undefined : totalOf(shares) / round!.operations
}

/** Returns a table of the counts per operation, with their changes since `earlier`. */
export function summaryLines(rounds: readonly Round[], earlier: readonly Round[]): string[] {
  const cell = (round: Round, measure: Measure): string => {
    const now = perOperation(round, measure)!
    const before = perOperation(
      earlier.find(({ name }) => name === round.name),
      measure,
    )
    if (before === undefined || before === 0) return figure(now)
    return `${figure(now)} (${now >= before ? '+' : ''}${(100 * (now / before - 1)).toFixed(1)}%)`
  }
  const measures = MEASURES.filter((measure) => rounds.every(({ counts }) => measure in counts))
  return tableLines(
    ['', ...rounds.map(({ name }) => name)],
    measures.map((measure) => [TITLES[measure], ...rounds.map((round) => cell(round, measure))]),
  )
}

/** Lists the `top` largest sources of each count. Functions are also summed by package. */
export function sourceLines({ name, operations, counts }: Round, top: number): string[] {
  const list = (title: string, shares: Shares): string[] => {
    const largest = Object.entries(shares).sort(([, a], [, b]) => b - a)
    if (largest.length < 2) return []
    const lines = largest
      .slice(0, top)
      .map(([source, amount]) => `${figure(amount / operations).padStart(11)}  ${source}`)
    return [`${name}: ${title}`, ...lines, '']
  }
  return MEASURES.flatMap((measure) => [
    ...list(`${TITLES[measure]} by package`, byPackage(counts[measure] ?? {})),
    ...list(TITLES[measure], counts[measure] ?? {}),
  ])
}

function byPackage(shares: Shares): Shares {
  const packages: Shares = {}
  for (const [source, amount] of Object.entries(shares))
    addShare(packages, PACKAGE.exec(source)?.[0] ?? 'other', amount)
  return packages
}

function figure(value: number): string {
  return value.toLocaleString('en-US', { maximumSignificantDigits: 4 })
}
