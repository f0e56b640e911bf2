import { type Random, SeededRandom } from '@sluice/foundation'
import { pick } from '../../pick.js'

export const LEASE_MS = 1000
export const DELIVERIES_MAX = 2
/** The share of the scenarios that end with a status round. */
const SHARE = 0.25

export type Behaviour =
  | 'return'
  | 'throw'
  | 'unrecoverable'
  /** Runs for longer than a lease, never reads its signal, and succeeds. */
  | 'stubborn'
  /** Takes longer than a lease to stop after a cancellation, and releases its message at a shutdown. */
  | 'watchful'

export interface PlannedJob {
  readonly key: string
  /** One behaviour for each call of a handler; the last one repeats. */
  readonly script: readonly Behaviour[]
}

export type Step =
  | { readonly kind: 'publish'; readonly jobs: readonly PlannedJob[] }
  | { readonly kind: 'cancel-running' | 'cancel-any'; readonly pick: number }
  | { readonly kind: 'seek'; readonly pick: number; readonly clearsCancellations: boolean }
  | { readonly kind: 'cancel-prefetched' | 'retry' | 'shutdown' | 'drain' | 'restart-brokers' | 'take-over' }

export interface StatusPlan {
  /** With `fair`, a key's concurrency is 1. */
  readonly order: 'any' | 'key' | 'fair'
  readonly storesResults: boolean
  readonly concurrency: number
  readonly retryDelayMs: number
  readonly steps: readonly { readonly afterMs: number; readonly step: Step }[]
}

const SCRIPTS: readonly (readonly Behaviour[])[] = [
  ['return'],
  ['return'],
  ['throw', 'return'],
  ['throw', 'throw', 'return'],
  ['unrecoverable', 'throw', 'return'],
  ['stubborn', 'return'],
  ['watchful', 'return'],
  ['throw', 'watchful', 'return'],
]

const ENDINGS: readonly (readonly Step[])[] = [
  [{ kind: 'take-over' }],
  [{ kind: 'drain' }, { kind: 'cancel-prefetched' }],
  [],
  [],
]

/** Returns `undefined` if the seed's scenario has no status round. */
export function statusPlanOf(seed: number): StatusPlan | undefined {
  // The seed's other rounds use the sequence of the seed itself.
  const random = new SeededRandom(seed + 2 ** 30)
  if (random.next() >= SHARE) return undefined
  const steps: readonly Step[] = [
    publish(random, 8),
    { kind: 'cancel-running', pick: random.below(100) },
    ...Array.from({ length: 2 + random.below(3) }, () => stepOf(random)),
    { kind: 'drain' },
    ...(random.below(3) === 0 ? [{ kind: 'restart-brokers' } as const] : []),
    { kind: 'retry' },
    ...Array.from({ length: 1 + random.below(2) }, () => stepOf(random)),
    ...ENDINGS[random.below(ENDINGS.length)]!,
    { kind: 'drain' },
  ]
  return {
    order: pick(random, ['any', 'key', 'fair']),
    storesResults: random.below(3) > 0,
    concurrency: pick(random, [1, 3, 3, 8]),
    retryDelayMs: pick(random, [0, 200]),
    steps: steps.map((step) => ({ afterMs: pick(random, [0, 20, 100, 400]), step })),
  }
}

function stepOf(random: Random): Step {
  const kinds = ['publish', 'cancel-running', 'cancel-any', 'cancel-any', 'seek', 'seek', 'shutdown'] as const
  const kind = pick(random, kinds)
  if (kind === 'publish') return publish(random, 3)
  if (kind === 'shutdown') return { kind }
  const chosen = random.below(100)
  return kind === 'seek'
    ? { kind, pick: chosen, clearsCancellations: random.below(4) === 0 }
    : { kind, pick: chosen }
}

function publish(random: Random, count: number): Step {
  const job = (): PlannedJob => ({ key: pick(random, ['a', 'b', 'c']), script: pick(random, SCRIPTS) })
  return { kind: 'publish', jobs: Array.from({ length: count }, job) }
}
