export const COUNTED_WORKLOADS = ['idle', 'publish', 'job', 'produce', 'consume'] as const

export type WorkloadName = (typeof COUNTED_WORKLOADS)[number]

/** The argument of the counting process. */
export interface CountRequest {
  /** The checkout's URL, with a final slash. */
  readonly rootUrl: string
  readonly workloads: readonly WorkloadName[]
  readonly isUnderCallgrind: boolean
  readonly resultsFile: string
}

export type Measure =
  | 'instructions'
  | 'calls'
  | 'allocatedBytes'
  | 'events'
  | 'socketWrites'
  | 'frames'
  | 'logWrites'

/** A count, split by its sources, such as functions, links or kinds of frames. */
export type Shares = Record<string, number>

export type Counts = Partial<Record<Measure, Shares>>

export interface Round {
  readonly name: WorkloadName
  readonly operations: number
  readonly counts: Counts
}

/** Counts what happens during an action. */
export type Meter = (action: () => Promise<void>) => Promise<Counts>

export function addShare(shares: Shares, source: string, amount: number): void {
  shares[source] = (shares[source] ?? 0) + amount
}

export function totalOf(shares: Shares): number {
  return Object.values(shares).reduce((sum, amount) => sum + amount, 0)
}
