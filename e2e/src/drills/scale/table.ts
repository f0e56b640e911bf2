import { type Count, countOf } from '../../simulation/network/traffic-meter.js'
import type { Phase, ScaleSettings } from './phases.js'

const COLUMNS = [
  ['phase', 44],
  ['traffic', 22],
  ['median frames', 13],
  ['median bytes', 12],
  ['busiest frames', 14],
  ['busiest bytes', 13],
] as const
const NUMBERS = new Intl.NumberFormat('en-US', { maximumSignificantDigits: 3 })

export function headerOf({ brokers, partitions }: ScaleSettings): string {
  return [
    `${brokers} brokers, ${partitions} partitions. Each count is what one broker sent and received.`,
    '',
    lineOf(COLUMNS.map(([title]) => title)),
    lineOf(COLUMNS.map(([, width]) => '-'.repeat(width))),
  ].join('\n')
}

/** Returns Markdown rows. Each column has its own median or busiest broker. */
export function rowsOf(phase: Phase, { isDetailed }: { readonly isDetailed: boolean }): string[] {
  const details = isDetailed
    ? phase.brokers.flatMap((name) => [...(phase.traffic.get(name)?.keys() ?? [])])
    : []
  return ['Raft', 'RPC', ...new Set(details.sort())].map((kind) => {
    const counts = phase.brokers.map((name) => netCountOf(phase, name, kind))
    const sorted = (['frames', 'bytes'] as const).map((unit) =>
      counts.map((count) => count[unit]).sort((a, b) => a - b),
    )
    const values = [counts.length >> 1, counts.length - 1].flatMap((at) => sorted.map((list) => list[at]!))
    return lineOf([
      phase.title,
      kind,
      ...values.map((value) => NUMBERS.format(Math.round(value * 10) / 10 + 0)),
    ])
  })
}

function netCountOf({ traffic, baseline = new Map(), divisor }: Phase, name: string, kind: string): Count {
  const [gross, idle] = [countOf(traffic, name, kind), countOf(baseline, name, kind)]
  return { frames: (gross.frames - idle.frames) / divisor, bytes: (gross.bytes - idle.bytes) / divisor }
}

function lineOf(cells: readonly string[]): string {
  const padded = cells.map((cell, at) => cell[at < 2 ? 'padEnd' : 'padStart'](COLUMNS[at]![1]))
  return `| ${padded.join(' | ')} |`
}
