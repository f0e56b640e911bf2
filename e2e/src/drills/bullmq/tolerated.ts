import type { Observation } from './sequence/performer.js'
import type { Sequence } from './sequence/step.js'

const GUIDE = 'docs/guides/bullmq.md'
const EDGE_CASES = 'docs/edge-cases/bullmq.md'

interface ToleratedDifference {
  readonly page: string
  /** The first cell of the page's row. */
  readonly row: string
  /** How the test allows for the difference. */
  readonly allowance: string
  /** Removes the difference from an observation. Without it, the test avoids the difference as `allowance` says. */
  readonly remove?: (observation: Observation, sequence: Pick<Sequence, 'hasRetries'>) => Observation
}

/** Every difference from Redis that the test accepts. The generators draw no call that the guide lists as throwing. */
export const TOLERATED: readonly ToleratedDifference[] = [
  {
    page: GUIDE,
    row: 'Generated ids',
    allowance: 'Names stand for generated ids.',
  },
  {
    page: GUIDE,
    row: 'Order',
    allowance:
      'A sequence with retries compares no order, and has no priority, count or limit that depends on it.',
    remove: (observation, { hasRetries }) => (hasRetries ? unordered(observation) : observation),
  },
  {
    page: GUIDE,
    row: 'Completed jobs',
    allowance: 'Under a short retention, every job has `removeOnComplete`.',
  },
  {
    page: GUIDE,
    row: 'Prefetch',
    allowance: 'In a sequence, no call overlaps with a worker that finishes jobs.',
  },
  {
    page: GUIDE,
    row: 'Worker settings',
    allowance: 'All workers of a queue have the same settings.',
  },
  {
    page: GUIDE,
    row: 'Crashes',
    allowance: 'No job reaches `maxStalledCount`.',
  },
  {
    page: GUIDE,
    row: 'Events',
    allowance: 'Events are compared in any order. Those of a killed worker may be missing.',
  },
  {
    page: EDGE_CASES,
    row: 'Counting stalls',
    allowance: 'A stalled attempt may count in `attemptsMade`, but only if its processor has thrown.',
  },
  {
    page: EDGE_CASES,
    row: 'Deduplication',
    allowance: 'No failed job with a deduplication id is retried.',
  },
  {
    page: EDGE_CASES,
    row: 'Due jobs',
    allowance: 'No delay or backoff ends during a sequence.',
  },
]

export function withoutTolerated(
  observation: Observation,
  sequence: Pick<Sequence, 'hasRetries'>,
): Observation {
  return TOLERATED.reduce((rest, { remove }) => remove?.(rest, sequence) ?? rest, observation)
}

function unordered({ attempts, lists, ...rest }: Observation): Observation {
  const sortedLists = Object.entries(lists ?? {}).map(([state, names]) => [state, names.toSorted()] as const)
  return {
    ...rest,
    ...(attempts && { attempts: attempts.toSorted() }),
    ...(lists && { lists: Object.fromEntries(sortedLists) }),
  }
}
