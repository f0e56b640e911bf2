import type { Table } from '../table.js'
import { type Metric, type PeerSample, ratioOf, type Series, valueOf } from './comparison.js'
import { SINGLE_NODE_PEERS, type SystemName } from './system.js'
import { formatRatio, formatValue } from './tables.js'

const RELATIONS = {
  'at most': (ratio: number, bound: number) => ratio <= bound,
  'at least': (ratio: number, bound: number) => ratio >= bound,
  above: (ratio: number, bound: number) => ratio > bound,
  under: (ratio: number, bound: number) => ratio < bound,
} as const

/** A bound on the median of a Sluice series, or of its ratio to another series. */
type Condition = readonly [
  dividend: Series,
  relation: keyof typeof RELATIONS,
  bound: number,
  /** The fields in which the divisor differs from the dividend. */
  divisor?: { readonly system: SystemName } | { readonly work: string },
]

const RABBITMQ = { system: 'rabbitmq' } as const
const BASELINE = { system: 'baseline' } as const

/** Sluice's performance goals. A goal is met when all of its conditions are. */
const GOALS: Readonly<Record<string, readonly Condition[]>> = {
  'publish 1 kB': [
    [series('publish-64-1kb'), 'at least', 2, RABBITMQ],
    [series('publish-2000-1kb'), 'at least', 3, RABBITMQ],
  ],
  'publish 10 kB and 100 kB': [
    [series('publish-64-10kb'), 'at least', 1, RABBITMQ],
    [series('publish-64-100kb'), 'at least', 1, RABBITMQ],
  ],
  'workers at equal prefetch': ['', '-1kb', '-10kb', '-100kb'].map((size) => [
    series(`workers-prefetch${size}`),
    'at least',
    1.5,
    RABBITMQ,
  ]),
  'p50 latency': ['publish-1', 'publish-1-1kb', 'latency', 'latency-steady', 'latency-quiet'].map((work) => [
    series(work, 'p50Ms'),
    'at most',
    1.5,
    RABBITMQ,
  ]),
  'p99 latency': ['latency', 'latency-steady', 'latency-after-bulk'].map((work) => [
    series(work, 'p99Ms'),
    'at most',
    2,
    RABBITMQ,
  ]),
  'a lone job': [
    [series('latency-steady', 'cpuMsPerMessage'), 'at most', 1.2, RABBITMQ],
    [series('latency-started', 'cpuMsPerMessage'), 'at most', 2, RABBITMQ],
    [series('latency-steady', 'p50Ms'), 'at most', 1.3, RABBITMQ],
    [series('latency-steady', 'p99Ms'), 'at most', 2, RABBITMQ],
  ],
  'idle cluster': [[series('idle', 'corePercent'), 'under', 3]],
  'broker memory': [[{ system: 'sluice', metric: 'brokerPeakMb' }, 'under', 300]],
  'no regression at 100 B': [
    [series('publish-64'), 'at least', 1, BASELINE],
    [series('publish-2000'), 'at least', 1, BASELINE],
    [series('workers-prefetch'), 'at least', 1, BASELINE],
    [series('publish-1', 'p50Ms'), 'at most', 1, BASELINE],
    [series('latency', 'p50Ms'), 'at most', 1, BASELINE],
  ],
  '1000 ordered keys': [[series('workers-keyed'), 'at least', 0.5, { work: 'workers-prefetch' }]],
  '16 partitions, 8 workers': [
    [series('latency-partitions', 'p50Ms'), 'at most', 1.5, { work: 'latency' }],
    [series('latency-partitions', 'p99Ms'), 'at most', 1.5, { work: 'latency' }],
  ],
  '--single': ['publish-64-1kb', 'workers-prefetch-1kb'].flatMap((work) =>
    SINGLE_NODE_PEERS.map((system): Condition => [
      { ...series(work), system: 'single' },
      'above',
      1,
      { system },
    ]),
  ),
}

const METRIC_NAMES: Readonly<Record<Metric, string>> = {
  messagesPerSecond: 'msg/s',
  p50Ms: 'p50',
  p99Ms: 'p99',
  acknowledgedPerSecond: 'acknowledged msg/s',
  cpuMsPerMessage: 'CPU time',
  corePercent: '% of a core',
  brokerPeakMb: 'MB',
}

type GoalVerdict = 'met' | 'missed' | 'not measured'

/** Returns a row for each condition. The first row of a goal also has the goal's name and verdict. */
export function goalTable(samples: readonly PeerSample[]): Table {
  const rows = Object.entries(GOALS).flatMap(([goal, conditions]) => {
    const judged = conditions.map((condition) => judge(samples, condition))
    const has = (wanted: GoalVerdict): boolean => judged.some(({ verdict }) => verdict === wanted)
    const overall = (['missed', 'not measured'] as const).find(has) ?? 'met'
    return judged.map(({ cells, verdict }, i) => [
      ...(i === 0 ? [goal, overall] : ['', '']),
      ...cells,
      verdict,
    ])
  })
  return { headings: ['goal', 'verdict', 'condition', 'measured', 'result'], rows }
}

export function missesGoal(samples: readonly PeerSample[]): boolean {
  return Object.values(GOALS)
    .flat()
    .some((condition) => judge(samples, condition).verdict === 'missed')
}

function judge(
  samples: readonly PeerSample[],
  [dividend, relation, bound, other]: Condition,
): { cells: string[]; verdict: GoalVerdict } {
  const { work = 'peak', metric } = dividend
  const condition = `${work} ${METRIC_NAMES[metric]} ${relation} ${bound}`
  const measured =
    other === undefined
      ? valueOf(samples, dividend)
      : ratioOf(samples, { dividend, divisor: { ...dividend, ...other } })
  const cells =
    other === undefined
      ? [condition, formatValue(measured, metric)]
      : [`${condition} × ${Object.values(other).join()}`, formatRatio(measured)]
  if (measured === undefined) return { cells, verdict: 'not measured' }
  return { cells, verdict: RELATIONS[relation](measured.median, bound) ? 'met' : 'missed' }
}

function series(work: string, metric: Metric = 'messagesPerSecond'): Series {
  return { system: 'sluice', work, metric }
}
