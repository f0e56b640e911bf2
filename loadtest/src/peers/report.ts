import { tableLines } from '../table.js'
import type { Comparison } from './comparison.js'
import { costTables } from './cost-table.js'
import { goalTable } from './goals.js'
import { describeVersions, resultTables } from './tables.js'

export function describePeers(comparison: Comparison): string[] {
  const { systems, samples } = comparison
  const tables = [...resultTables(comparison), ...costTables(comparison), goalTable(samples)]
  const busy = samples.filter(({ startedIdle }) => !startedIdle).length
  return [
    ...tables.flatMap(({ headings, rows }) => [...tableLines(headings, rows), '']),
    "A ratio is Sluice's value divided by the other one in the same round: median (lowest–highest).",
    ...systems.map(
      (system) =>
        `${system.title} (${describeVersions(system)}): an acknowledged message is ${system.durability}.`,
    ),
    ...(busy === 0
      ? []
      : ['', `The machine was busy at the start of ${busy} of ${samples.length} measurements.`]),
    ...describeGaps(comparison),
  ]
}

/** Explains why values are missing or come from fewer rounds than planned. */
export function describeGaps({ failures, isFinished }: Comparison): string[] {
  return [
    ...failures.map(({ system, work }) => `${work} failed on ${system}, and was not retried.`),
    ...(isFinished ? [] : ['The run was interrupted, so some values are missing or come from fewer rounds.']),
  ]
}
