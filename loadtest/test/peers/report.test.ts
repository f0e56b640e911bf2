import { describe, expect, test } from '@jest/globals'
import type { Comparison, PeerSample } from '../../src/peers/comparison.js'
import { costTables } from '../../src/peers/cost-table.js'
import { goalTable } from '../../src/peers/goals.js'
import { COMPARISON_BLOCKS } from '../../src/peers/manual-blocks.js'
import { describePeers } from '../../src/peers/report.js'
import { PEER_NAMES, type SystemName } from '../../src/peers/system.js'
import { headlineTables, questionTables, resultTables } from '../../src/peers/tables.js'
import { allWorkloads, runsOn } from '../../src/peers/workloads.js'

/** Returns a sample for each round, in which every metric has that round's value. */
function rounds(system: SystemName, work: string, ...values: number[]): PeerSample[] {
  return values.map((value, round) => ({
    system,
    work,
    round,
    startedIdle: true,
    messages: 1,
    messagesPerSecond: value,
    p50Ms: value,
    p99Ms: value,
    cpuMsPerMessage: value,
    corePercent: value,
    ...(work === 'idle' ? { brokerPeakMb: value } : {}),
  }))
}

function comparisonOf(...series: PeerSample[][]): Comparison {
  const samples = series.flat()
  const systems = [...new Set(samples.map(({ system }) => system))].map((name) => ({
    name,
    title: name,
    server: 'server',
    serverVersion: '1.2',
    library: 'library',
    libraryVersion: '3.4',
    durability: `stored by ${name}`,
    workers: 'A prefetch of 64.',
  }))
  return {
    systems,
    samples,
    workloads: allWorkloads(),
    rounds: 3,
    seconds: 1.5,
    warmUpSeconds: 10,
    failures: [],
    isFinished: true,
  }
}

const machine = { sluice: '1', node: 'v20', cores: 2, processor: 'a CPU', memoryGib: 8, system: 'Linux' }

const everything = comparisonOf(
  ...(['baseline', 'sluice', ...PEER_NAMES] as const).flatMap((system) =>
    allWorkloads()
      .filter((workload) => runsOn(workload, system))
      .map(({ name }) => rounds(system, name, 5)),
  ),
)

describe('the results', () => {
  test('have ratios within each round, not the ratio of the medians', () => {
    const comparison = comparisonOf(
      rounds('sluice', 'workers', 12_345, 2000, 30_000),
      rounds('nats', 'workers', 12_345, 500, 6000),
    )
    expect(resultTables(comparison)).toEqual([
      {
        headings: ['workload', 'sluice', 'nats', 'ratio to nats'],
        rows: [
          ['Handle 100 B, 64 handlers, peers prefetch 64', '12,300 msg/s', '6,000 msg/s', '4.00 (1.00–5.00)'],
        ],
      },
    ])
  })

  test('compare single-node peers with a single Sluice process', () => {
    const comparison = comparisonOf(
      rounds('sluice', 'publish-1', 3),
      rounds('single', 'publish-1', 1),
      rounds('bullmq', 'publish-1', 0.5),
    )
    expect(resultTables(comparison).map(({ rows }) => rows)).toEqual([
      [['Publish 100 B, 1 in flight, p50', '3 ms']],
      [['Publish 100 B, 1 in flight, p50', '1 ms', '0.5 ms', '2.00']],
    ])
  })

  test('are divided by question, with every row once', () => {
    const tables = questionTables(everything)
    expect(tables.map(({ question, table }) => [question, table.rows[0]?.[0]])).toEqual([
      ['How fast can a client publish?', 'Publish 1 kB, 64 in flight'],
      ['How fast can a worker drain a backlog?', 'Handle 1 kB, 64 handlers'],
      ['How long does one message take?', 'Publish 1 kB, 1 in flight, p50'],
      ['How much idle CPU time and memory does a cluster need?', expect.stringMatching(/^Idle/)],
      ['How does a single node compare?', 'Publish 1 kB, 64 in flight'],
    ])
    const undivided = resultTables(everything).flatMap(({ rows }) => rows.map(String))
    expect(tables.flatMap(({ table }) => table.rows.map(String)).sort()).toEqual(undivided.sort())
  })

  test.each([
    { theirs: [1, 1, 1], isExplained: false },
    { theirs: [1, 1, 3], isExplained: true },
  ])('explain the dagger only if a figure has one, as with $theirs against 2', ({ theirs, isExplained }) => {
    const work = 'publish-64-1kb'
    const comparison = comparisonOf(rounds('sluice', work, 2, 2, 2), rounds('rabbitmq', work, ...theirs))
    const readme = COMPARISON_BLOCKS.find(({ page }) => page === 'README.md')!
    const text = readme.render({ ...comparison, machine, isOnDisk: true }).join()
    expect(text.includes('† marks')).toBe(isExplained)
  })

  test('lead the headline with 1 kB, and mark where a peer beats Sluice', () => {
    const series = ['publish-2000', 'latency-steady', 'publish-64-1kb'].flatMap((work) => [
      rounds('sluice', work, 2),
      rounds('rabbitmq', work, 1),
      rounds('nats', work, 3),
    ])
    expect(headlineTables(comparisonOf(...series))[0]?.rows.slice(0, 2)).toEqual([
      ['Publish 1 kB, 64 in flight', '2 msg/s', '1 msg/s', '**3 msg/s**'],
      ['Publish to handler, 1 kB, 60 msg/s, p50', '2 ms', '**1 ms**', '3 ms'],
    ])
  })

  test('mark a difference in the headline on which the rounds disagree', () => {
    const work = 'publish-64-1kb'
    const comparison = comparisonOf(
      rounds('sluice', work, 2, 2, 2),
      rounds('rabbitmq', work, 1, 1, 3),
      rounds('nats', work, 3, 4, 5),
    )
    expect(headlineTables(comparison)[0]?.rows[0]?.slice(1)).toEqual(['2 msg/s', '1 msg/s †', '**4 msg/s**'])
  })

  test('have five workloads in the headline, and the durability', () => {
    expect(headlineTables(everything)[0]?.rows.map(([title]) => title)).toEqual([
      'Publish 1 kB, 64 in flight',
      'Handle 1 kB, 64 handlers',
      'Publish to handler, 1 kB, 60 msg/s, p50',
      'Publish 10 kB, 64 in flight',
      'Publish 100 kB, 64 in flight',
      'An acknowledged message is',
    ])
  })

  test('have the CPU time per message of each process', () => {
    const use = { messages: 100, cpuMs: { client: 1, brokers: 4 } }
    const samples = rounds('sluice', 'publish-64', 1).map((sample) => ({ ...sample, ...use }))
    expect(costTables(comparisonOf(samples))[0]?.rows).toEqual([
      ['Publish 100 B, 64 in flight', '10', '40', '50'],
    ])
  })

  test('say how often the machine was busy', () => {
    const busy = rounds('sluice', 'latency', 1).map((sample) => ({ ...sample, startedIdle: false }))
    expect(describePeers(comparisonOf(busy, rounds('sluice', 'workers', 1)))).toContain(
      'The machine was busy at the start of 1 of 2 measurements.',
    )
    expect(describePeers(everything).join()).not.toContain('busy')
  })
})

describe('a goal', () => {
  const verdictOf = (goal: string, ...series: PeerSample[][]) =>
    goalTable(series.flat()).rows.find(([name]) => name === goal)?.[1]

  test.each([
    { ours: 300, verdict: 'met' },
    { ours: 299, verdict: 'missed' },
  ])('of throughput is $verdict with $ours against 100', ({ ours, verdict }) => {
    const series = ['publish-64-1kb', 'publish-2000-1kb'].flatMap((work) => [
      rounds('sluice', work, ours),
      rounds('rabbitmq', work, 100),
    ])
    expect(verdictOf('publish 1 kB', ...series)).toBe(verdict)
  })

  test('of latency is met by a lower value', () => {
    const all = (system: SystemName, value: number) =>
      allWorkloads().flatMap(({ name }) => rounds(system, name, value))
    expect(verdictOf('p50 latency', all('sluice', 3), all('rabbitmq', 2))).toBe('met')
    expect(verdictOf('p50 latency', all('sluice', 4), all('rabbitmq', 2))).toBe('missed')
  })

  test('of memory applies to the highest value of the run', () => {
    expect(verdictOf('broker memory', rounds('sluice', 'idle', 100, 299, 100))).toBe('met')
    expect(verdictOf('broker memory', rounds('sluice', 'idle', 100, 300, 100))).toBe('missed')
  })

  test('can compare two workloads of Sluice', () => {
    const series = [rounds('sluice', 'workers-prefetch', 100), rounds('sluice', 'workers-keyed', 49)]
    expect(verdictOf('1000 ordered keys', ...series)).toBe('missed')
  })

  test('is not met while one of its conditions is not measured', () => {
    const series = [rounds('sluice', 'workers-prefetch', 100), rounds('rabbitmq', 'workers-prefetch', 1)]
    expect(verdictOf('workers at equal prefetch', ...series)).toBe('not measured')
  })

  test('is always decided by a run of all systems and workloads', () => {
    expect(goalTable(everything.samples).rows.flat()).not.toContain('not measured')
  })
})

test('the manual gets all results and settings, and the README gets the main workloads', () => {
  const [manual, readme, summary] = COMPARISON_BLOCKS.map(({ render }) =>
    render({
      ...everything,
      machine,
      isOnDisk: true,
      failures: [{ system: 'nats', work: 'latency', error: '' }],
    }).join('\n'),
  )
  expect(manual).toContain('| Handle 100 B, 64 handlers, 1000 ordered keys | 5 msg/s | - | - | - | - |')
  expect(manual).toContain('| nats | server 1.2, library 3.4 | stored by nats | A prefetch of 64. |')
  expect(readme).toContain(`| Publish to handler, 1 kB, 60 msg/s, p50 |${' 5 ms |'.repeat(4)}`)
  expect(readme).toContain('latency failed on nats')
  expect([manual, readme].join()).not.toContain('baseline')
  expect(summary).toContain('| How long does one publish of 1 kB take (p50)? | 5 ms | 5 ms |')
  expect(summary).not.toContain('? | - |')
  expect(readme).toContain('stored by nats')
  expect(readme).not.toContain('ordered keys')
})

test('the README, the summary and the comparison show one latency for a 1 kB job, from the longest run', () => {
  const latencies = allWorkloads().filter(({ kind }) => kind === 'latency')
  const longest = latencies.toSorted((a, b) => b.durationFactor! - a.durationFactor!)[0]!
  const samples = everything.samples.map((sample) =>
    sample.work === longest.name ? { ...sample, p50Ms: 77 } : sample,
  )
  const rows = COMPARISON_BLOCKS.map(({ render }) =>
    render({ ...everything, samples, machine, isOnDisk: true })
      .join('\n')
      .match(/^\| (Publish to handler, 1 kB(, 60 msg\/s)?, p50|.*does a handler start).*/gm),
  )
  expect(rows.map((some) => some?.length)).toEqual([2, 2, 1])
  expect(rows.flat().filter((row) => row?.includes('77 ms') !== true || row.includes(' 5 ms'))).toEqual([])
})

test('every cold workload follows the warm one with the same load', () => {
  const workloads = allWorkloads()
  const loadOf = (workload: object | undefined): object => ({
    ...workload,
    name: '',
    title: '',
    phase: '',
    systems: [],
    durationFactor: 0,
  })
  const cold = workloads.filter(({ phase }) => phase === 'first' || phase === 'cold')
  const before = cold.map((one) => workloads[workloads.indexOf(one) - 1])
  expect(before.map((one) => one?.phase)).toEqual([undefined, undefined])
  expect(before.map(loadOf)).toEqual(cold.map(loadOf))
})
