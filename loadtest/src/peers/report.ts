import { median } from '@sluice/foundation'
import { tableLines } from '../table.js'
import type { PeerSample } from './measure.js'

const HEADINGS = ['workload', 'system', 'msg/s', 'lowest–highest', 'vs sluice', 'p50 ms', 'p99 ms']

/** Formats the medians of all rounds. Ratios are computed per round, when both systems had similar background load. */
export function describePeers(samples: readonly PeerSample[]): string[] {
  const works = [...new Set(samples.map(({ work }) => work))]
  const systems = [...new Set(samples.map(({ system }) => system))]
  const rows = works.flatMap((work) => {
    const ofSystem = (name: string): PeerSample[] =>
      samples.filter((sample) => sample.work === work && sample.system === name)
    const ours = ofSystem('sluice').map(({ messagesPerSecond }) => messagesPerSecond)
    return systems.map((system) => {
      const own = ofSystem(system)
      const rates = own.map(({ messagesPerSecond }) => messagesPerSecond)
      const ratios = rates.map((rate, round) => rate / ours[round]!)
      return [
        work,
        system,
        median(rates).toFixed(0),
        range(rates, 0),
        system === 'sluice' ? '1' : `${median(ratios).toFixed(2)} (${range(ratios, 2)})`,
        milliseconds(own.map(({ p50Ms }) => p50Ms)),
        milliseconds(own.map(({ p99Ms }) => p99Ms)),
      ]
    })
  })
  return tableLines(HEADINGS, rows)
}

function range(values: readonly number[], digits: number): string {
  return `${Math.min(...values).toFixed(digits)}–${Math.max(...values).toFixed(digits)}`
}

function milliseconds(values: readonly (number | null)[]): string {
  const known = values.filter((value) => value !== null)
  return known.length === 0 ? '-' : median(known).toFixed(1)
}
