import type { Table } from '../table.js'
import { type Metric, type PeerSample, ratioOf, type Series } from './comparison.js'
import type { SystemName } from './system.js'
import { formatRatio } from './tables.js'

const RELATIONS = {
  'at most': (ratio: number, bound: number) => ratio <= bound,
  'at least': (ratio: number, bound: number) => ratio >= bound,
  above: (ratio: number, bound: number) => ratio > bound,
} as const

/** A bound on the median ratio of a Sluice series to another series. */
type Condition = readonly [
  dividend: Series,
  relation: keyof typeof RELATIONS,
  bound: number,
  /** The fields in which the divisor differs from the dividend. */
  divisor: { readonly system: SystemName } | { readonly work: string },
]

const RABBITMQ = { system: 'rabbitmq' } as const
const NATS = { system: 'nats' } as const

/** Sluice's performance goals. A goal is met when all of its conditions are. */
const GOALS: Readonly<Record<string, readonly Condition[]>> = {
  'publish, 1 in flight': [[series('publish-1', 'p50Ms'), 'at most', 1, RABBITMQ]],
  'publish, 64 in flight': [
    [series('publish-64'), 'at least', 2, RABBITMQ],
    [series('publish-64'), 'above', 1, NATS],
  ],
  'publish, 2000 in flight': [[series('publish-2000'), 'at least', 8, RABBITMQ]],
  '64 concurrent handlers': [
    [series('workers'), 'at least', 4, RABBITMQ],
    [series('workers'), 'at least', 1, NATS],
  ],
  '1000 ordered keys': [[series('workers-keyed'), 'at least', 0.5, { work: 'workers' }]],
  'publish to handler': [
    [series('latency', 'p50Ms'), 'at most', 1, RABBITMQ],
    [series('latency', 'p99Ms'), 'at most', 2, RABBITMQ],
  ],
  '16 partitions, 8 workers': [
    [series('latency-partitions', 'p50Ms'), 'at most', 1.5, { work: 'latency' }],
    [series('latency-partitions', 'p99Ms'), 'at most', 1.5, { work: 'latency' }],
  ],
  '--single': ['publish-64', 'workers'].flatMap((work) =>
    (['bullmq', 'pg-boss'] as const).map((system): Condition => [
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
}

type Verdict = 'met' | 'missed' | 'not measured'

/** Returns a row for each condition. The first row of a goal also has the goal's name and verdict. */
export function goalTable(samples: readonly PeerSample[]): Table {
  const rows = Object.entries(GOALS).flatMap(([goal, conditions]) => {
    const judged = conditions.map((condition) => judge(samples, condition))
    const has = (wanted: Verdict): boolean => judged.some(({ verdict }) => verdict === wanted)
    const overall = (['missed', 'not measured'] as const).find(has) ?? 'met'
    return judged.map(({ cells, verdict }, i) => [
      ...(i === 0 ? [goal, overall] : ['', '']),
      ...cells,
      verdict,
    ])
  })
  return { headings: ['goal', 'verdict', 'condition', 'ratio', 'result'], rows }
}

function judge(
  samples: readonly PeerSample[],
  [dividend, relation, bound, other]: Condition,
): { cells: string[]; verdict: Verdict } {
  const ratio = ratioOf(samples, { dividend, divisor: { ...dividend, ...other } })
  const otherName = 'system' in other ? other.system : other.work
  const condition = `${dividend.work} ${METRIC_NAMES[dividend.metric]} ${relation} ${bound} × ${otherName}`
  const cells = [condition, formatRatio(ratio)]
  if (ratio === undefined) return { cells, verdict: 'not measured' }
  return { cells, verdict: RELATIONS[relation](ratio.median, bound) ? 'met' : 'missed' }
}

function series(work: string, metric: Metric = 'messagesPerSecond'): Series {
  return { system: 'sluice', work, metric }
}
