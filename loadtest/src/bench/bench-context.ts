import type { Closers } from '@sluice/foundation'

/** The shared inputs for setting up the workloads of a run. */
export interface BenchContext {
  /** Absolute path of the folder with the compiled programs of the load test. */
  readonly programs: string
  /** The number of brokers in the full cluster. */
  readonly brokers: number
  /** Collects the cleanup actions of the workloads. */
  readonly closers: Closers
}
