import type { Deployment, SystemName } from '../system.js'
import type { Workload } from '../workloads.js'
import type { Phase } from './fixed-rate.js'

/** The first IPC message to a client process. Its result is the server's version. */
export interface ConnectRequest {
  readonly system: SystemName
  readonly deployment: Deployment
}

/** A later IPC message to a client process. Its result is a `Measurement`. */
export interface MeasureRequest {
  readonly workload: Workload
  readonly seconds: number
}

/** A later IPC message to a client process. Its result is the jobs of the last phase. */
export interface RatesRequest {
  readonly phases: readonly Phase[]
}

export type ClientResponse<Result> = { readonly result: Result } | { readonly error: string }
