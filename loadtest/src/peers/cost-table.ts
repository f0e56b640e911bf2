import { median } from '@sluice/foundation'
import type { Table } from '../table.js'
import type { Comparison, PeerSample } from './comparison.js'
import type { SystemName } from './system.js'
import { formatNumber } from './tables.js'

/** Returns Sluice's CPU time per message by process, and the total of each metered system. Empty without a meter. */
export function costTables({ systems, workloads, samples }: Comparison): Table[] {
  const metered = (name: SystemName): PeerSample[] =>
    samples.filter(({ system, cpuMs }) => system === name && cpuMs !== undefined)
  const processes = Object.keys(metered('sluice')[0]?.cpuMs ?? {})
  const totals = systems.filter(({ name }) => metered(name).length > 0)
  const rows = workloads.flatMap(({ kind, name: work, title }) => {
    const roundsOf = (name: SystemName): PeerSample[] =>
      metered(name).filter((sample) => sample.work === work)
    const ours = roundsOf('sluice')
    if (kind === 'idle' || ours.length === 0) return []
    return [
      [
        title,
        ...processes.map((process) => formatCost(ours, process)),
        ...totals.map(({ name }) => formatCost(roundsOf(name))),
      ],
    ]
  })
  const headings = ['CPU µs per message', ...processes, ...totals.map(({ title }) => `total of ${title}`)]
  return rows.length === 0 ? [] : [{ headings, rows }]
}

function formatCost(rounds: readonly PeerSample[], process?: string): string {
  const costs = rounds.map(({ cpuMs = {}, messages }) => {
    const ms =
      process === undefined ? Object.values(cpuMs).reduce((sum, each) => sum + each, 0) : cpuMs[process]!
    return (ms * 1000) / messages
  })
  return costs.length === 0 ? '-' : formatNumber(median(costs))
}
