import { describe, expect, test } from '@jest/globals'
import { describeBench } from '../../src/bench/bench-report.js'
import { benchRow } from '../../src/bench/bench-row.js'
import { BENCH_BLOCKS } from '../../src/bench/manual-blocks.js'
import type { Sample } from '../../src/bench/sample.js'

function sample(callsPerSecond: number, more: Partial<Sample> = {}): Sample {
  return {
    callsPerSecond,
    messagesPerSecond: callsPerSecond,
    calls: callsPerSecond,
    p50Ms: 1,
    p99Ms: 2,
    faults: [],
    processorMs: { brokers: 1 / callsPerSecond },
    ...more,
  }
}

const bare = [sample(1000), sample(100), sample(2000)]

describe('a row', () => {
  const work = { name: 'produce', title: 'produce something' }

  test('has a separate median for each figure', () => {
    const row = benchRow(work, [sample(10), sample(40, { p50Ms: 9 }), sample(20, { p50Ms: 3 })], bare)
    expect(row).toMatchObject({ callsPerSecond: 20, p50Ms: 3, processorMs: { brokers: 1 / 20 } })
    expect(row.rounds).toHaveLength(3)
  })

  test('is compared with bare Fastify in the same round', () => {
    const row = benchRow(work, [sample(500), sample(50), sample(1000)], bare)
    expect(row.ofBare).toBe(0.5)
  })

  test("divides msg/s by the baseline's req/s for batched requests", () => {
    const batches = [sample(10, { messagesPerSecond: 5000 })]
    expect(benchRow(work, batches, bare).ofBare).toBe(5)
  })

  test('keeps the faults of every round, and the report names them', () => {
    const row = benchRow(work, [sample(1, { faults: ['2 requests failed'] }), sample(1), sample(1)], bare)
    expect(row.faults).toEqual(['2 requests failed'])
    expect(describeBench([row])).toContain('FAILED produce something: 2 requests failed')
  })
})

test('the report lists each workload, and the CPU time per request in each process', () => {
  const processorMs = { 'load balancer': 0.05, brokers: 0.1 }
  const rows = [benchRow({ name: 'consume', title: 'consume' }, [sample(500, { processorMs })], bare)]
  const lines = describeBench(rows)
  expect(lines.find((line) => line.startsWith('consume '))).toMatch(/ 500 .* 50 %.* 0\.150$/)
  expect(lines).toContain('consume: load balancer 0.050, brokers 0.100')
})

test('the report says when CPU time is unavailable', () => {
  const row = benchRow({ name: 'consume', title: 'consume' }, [sample(500, { processorMs: {} })], bare)
  expect(describeBench([row])).toContain('consume: not available on this system')
})

test('the manual gets the throughput of every workload', () => {
  const rows = ['raft', 'produce'].map((name) => benchRow({ name, title: name }, [sample(500)], bare))
  const machine = { sluice: '1', node: 'v20', cores: 2, processor: 'a CPU', memoryGib: 8, system: 'Linux' }
  const [throughput] = BENCH_BLOCKS.map(({ render }) => render({ machine, rounds: 1, seconds: 3, rows })[0])
  expect(throughput).toContain('| raft | 500 | 500 | 50 % | 1.00 | 2.00 | 0.002 |')
  expect(throughput).toContain('| produce | 500 |')
})
