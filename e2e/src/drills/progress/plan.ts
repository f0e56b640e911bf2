import type { Random } from '@sluice/foundation'
import { pick } from '../pick.js'

/** `python` and `0.8.0` fetch as those client libraries do, and `http` as the manual tells a worker without a library to. */
export const WORKER_KINDS = ['node', 'python', '0.8.0', 'http', 'stream'] as const

/** One queue with one worker, whose handlers can easily keep up with the jobs. */
export interface Plan {
  readonly worker: (typeof WORKER_KINDS)[number]
  /** Only for Node. With `topics`, the steady jobs have a topic of their own. */
  readonly method: 'work' | 'workBatch' | 'topics'
  readonly order: 'any' | 'key' | 'fair'
  readonly partitions: number
  readonly limits: { readonly maxDeliveries?: number; readonly maxStalls?: number }
  /** An earlier worker is killed, either during its first jobs, or in the middle of a backlog of fast ones. */
  readonly crash: 'none' | 'at-start' | 'in-backlog'
  /** The delivery limit of the jobs that were published before the crash. */
  readonly earlyLimit: number | undefined
  /** The delivery limit of a few later jobs. */
  readonly lateLimit: number | undefined
  /** The priorities of those few jobs, and of the steady ones. All others have none. */
  readonly latePriority: number
  readonly steadyPriority: number
  readonly hasSlowJob: boolean
}

const LIMITS = [{}, {}, { maxDeliveries: 2 }, { maxDeliveries: 1, maxStalls: 1 }, { maxStalls: 2 }]

export function drawPlan(random: Random, worker: Plan['worker']): Plan {
  const isNode = worker === 'node'
  return {
    worker,
    method: isNode ? pick(random, ['work', 'work', 'workBatch', 'topics']) : 'work',
    order: pick(random, ['any', 'any', 'any', 'key', 'fair']),
    partitions: pick(random, [1, 3]),
    limits: pick(random, LIMITS),
    crash: isNode && random.below(2) === 0 ? 'in-backlog' : pick(random, ['none', 'at-start', 'at-start']),
    earlyLimit: pick(random, [undefined, 2, 2]),
    lateLimit: pick(random, [undefined, 1, 1]),
    latePriority: pick(random, [0, 0, 1, 9]),
    steadyPriority: pick(random, [0, 5, 5]),
    hasSlowJob: random.below(2) === 0,
  }
}
