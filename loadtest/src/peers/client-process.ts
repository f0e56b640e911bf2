import { fileURLToPath } from 'node:url'
import { messageOf } from '@sluice/foundation'
import { ChildProgram } from '../child-program.js'
import type { Period } from '../tail/span.js'
import type { Phase } from './client/fixed-rate.js'
import type { Measurement } from './client/measure.js'
import type { ClientResponse, ConnectRequest, MeasureRequest, RatesRequest } from './client/protocol.js'
import type { Deployment, SystemName } from './system.js'
import type { Workload } from './workloads.js'

/** The time limit of a workload, in multiples of its planned duration. */
const DURATIONS_MAX = 10
const LIMIT_MARGIN_MS = 60_000

/** A child process that runs one system's client library, so that no two libraries share JIT state or a heap. */
export class ClientProcess {
  readonly #system: SystemName
  readonly #child = new ChildProgram(fileURLToPath(new URL('./client/main.js', import.meta.url)))

  constructor(system: SystemName) {
    this.#system = system
  }

  /** Connects the library, and returns the version of the server. */
  connect(deployment: Deployment): Promise<string> {
    return this.#request('connecting', { system: this.#system, deployment }, LIMIT_MARGIN_MS)
  }

  measure(workload: Workload, seconds: number): Promise<Measurement> {
    return this.#request(workload.name, { workload, seconds }, limitMsOf(seconds))
  }

  /** Returns the jobs of the last phase. */
  publishAtRates(phases: readonly Phase[]): Promise<readonly Period[]> {
    const seconds = phases.reduce((sum, phase) => sum + phase.seconds, 0)
    return this.#request('publishing at a fixed rate', { phases }, limitMsOf(seconds))
  }

  stop(): Promise<void> {
    return this.#child.stop()
  }

  async #request<Result>(
    step: string,
    request: ConnectRequest | MeasureRequest | RatesRequest,
    limitMs: number,
  ): Promise<Result> {
    const response = await this.#child
      .ask<ClientResponse<Result>>(request, limitMs)
      .catch((error: unknown) => ({ error: messageOf(error) }))
    if ('error' in response) throw new Error(`${this.#system}, ${step}: ${response.error}`)
    return response.result
  }
}

function limitMsOf(seconds: number): number {
  return Math.ceil(seconds * 1000 * DURATIONS_MAX) + LIMIT_MARGIN_MS
}
