import type { Table } from '../table.js'
import { type Comparison, type Metric, valueOf } from './comparison.js'
import { formatValue } from './tables.js'

const QUESTIONS: readonly (readonly [question: string, work: string, metric: Metric])[] = [
  ['How fast can a client publish 1 kB messages, with 64 in flight?', 'publish-64-1kb', 'messagesPerSecond'],
  ['With 2000 in flight?', 'publish-2000-1kb', 'messagesPerSecond'],
  ['With 10 kB messages, and 64 in flight?', 'publish-64-10kb', 'messagesPerSecond'],
  ['With 100 kB messages, and 64 in flight?', 'publish-64-100kb', 'messagesPerSecond'],
  ['How fast can a worker with 64 handlers drain 1 kB jobs?', 'workers-prefetch-1kb', 'messagesPerSecond'],
  ['How long does one publish of 1 kB take (p50)?', 'publish-1-1kb', 'p50Ms'],
  ['At 60 jobs/s, how soon after the publish does a handler start (p50)?', 'latency-steady', 'p50Ms'],
  ['How soon do 99% of the handlers start (p99)?', 'latency-steady', 'p99Ms'],
  ['At the same rate, in the first 20 s after a start (p50, one run)?', 'latency-started', 'p50Ms'],
  ['And 99% of those (p99, one run)?', 'latency-started', 'p99Ms'],
]

/** Returns Sluice's own medians for the questions that users ask first. */
export function summaryTable({ samples }: Comparison): Table {
  return {
    headings: ['question', 'three brokers', '`--single`'],
    rows: QUESTIONS.map(([question, work, metric]) => [
      question,
      ...(['sluice', 'single'] as const).map((system) =>
        formatValue(valueOf(samples, { system, work, metric }), metric),
      ),
    ]),
  }
}
