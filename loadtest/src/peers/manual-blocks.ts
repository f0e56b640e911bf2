import { type GeneratedBlock, PERFORMANCE_PAGE } from '../generated-blocks.js'
import { describeMachine } from '../machine.js'
import { markdownTable } from '../table.js'
import { describeGaps } from './report.js'
import type { Results } from './results-file.js'
import { summaryTable } from './summary-table.js'
import { describeVersions, headlineTables, questionTables } from './tables.js'

export const COMPARISON_BLOCKS: readonly GeneratedBlock<Results>[] = [
  {
    page: PERFORMANCE_PAGE,
    name: 'comparison',
    render: (results) => renderComparison(withoutBaseline(results)),
  },
  { page: 'README.md', name: 'comparison', render: (results) => renderHeadline(withoutBaseline(results)) },
  { page: PERFORMANCE_PAGE, name: 'summary', render: renderSummary },
]

/** The manual describes only the current version. */
function withoutBaseline(results: Results): Results {
  return {
    ...results,
    systems: results.systems.filter(({ name }) => name !== 'baseline'),
    failures: results.failures.filter(({ system }) => system !== 'baseline'),
  }
}

function renderSummary(results: Results): string[] {
  return [
    markdownTable(summaryTable(results)),
    `Each figure is the median of ${results.rounds} rounds, and a dash means not measured.
Measured with ${describeMachine(results.machine)}.`,
  ]
}

function renderComparison(results: Results): string[] {
  const { machine, systems, rounds, seconds, warmUpSeconds, workloads } = results
  const steady = workloads.find(({ name }) => name === 'latency-steady')
  const steadySeconds = Math.round(seconds * (steady?.durationFactor ?? 0))
  return [
    ...questionTables(results).flatMap(({ question, table }) => [`### ${question}`, markdownTable(table)]),
    '### Method',
    `Each throughput and latency is the median of ${rounds} rounds, and a dash means not measured.
A ratio is Sluice's value divided by the other system's value in the same round, with
the lowest and highest ratio in parentheses. Sluice is ahead where a throughput ratio is above 1, or a latency ratio is below 1.`,
    `Measured with ${describeMachine(machine)}.
The warm-up lasts ${warmUpSeconds} s, and the base duration is ${seconds} s. A round at 60 msg/s lasts ${steadySeconds} s.`,
    ...describeGaps(results),
    markdownTable({
      headings: ['system', 'versions', 'an acknowledged message is', 'workers and prefetch'],
      rows: systems.map((system) => [
        system.title,
        describeVersions(system),
        system.durability,
        system.workers,
      ]),
    }),
  ]
}

function renderHeadline(results: Results): string[] {
  const tables = headlineTables(results).map(markdownTable)
  const dagger = tables.some((table) => table.includes('†'))
    ? '† marks a difference within the noise: each system won some rounds.\n'
    : ''
  return [
    ...tables,
    `**Bold** marks where another system beats Sluice, and a dash means not measured. Sluice's publish throughput includes the flush to PostgreSQL.
${dagger}These are the medians of ${results.rounds} rounds with JSON messages, on ${results.machine.cores} cores that the servers and the client share.`,
    ...describeGaps(results),
  ]
}
