import { type GeneratedBlock, PERFORMANCE_PAGE } from '../generated-blocks.js'
import { describeMachine, type Machine } from '../machine.js'
import { markdownTable } from '../table.js'
import { throughputTable } from './bench-report.js'
import type { BenchRow } from './bench-row.js'

interface Results {
  readonly machine: Machine
  readonly rounds: number
  readonly seconds: number
  readonly rows: readonly BenchRow[]
}

export const BENCH_BLOCKS: readonly GeneratedBlock<Results>[] = [
  { page: PERFORMANCE_PAGE, name: 'throughput', render: renderThroughput },
]

function renderThroughput({ machine, rounds, seconds, rows }: Results): string[] {
  return [
    markdownTable(throughputTable(rows)),
    `Each value is the median of ${rounds} rounds of ${seconds} s. "vs bare" is the workload's msg/s divided by the req/s of bare Fastify in the
same round. Measured with ${describeMachine(machine)}.`,
  ]
}
