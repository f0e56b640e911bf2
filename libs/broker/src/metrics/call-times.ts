import { RpcMethod } from '@sluice/contracts'
import { systemClock } from '@sluice/foundation'
import { Histogram, type Labels, LATENCY_BOUNDS } from '@sluice/service'

/** Calls that are answered as soon as they can be; the others wait for something on purpose, or are rare. */
const MEASURED = [
  'PRODUCE',
  'PRODUCE_TO_LEADER',
  'FETCH',
  'IS_EMPTY',
  'READ',
  'LEASE',
  'LEASE_CHOSEN',
  'ARRIVALS',
  'SETTLE',
  'RELEASE',
  'SEEK',
  'OFFSETS',
  'POSITION',
  'RESOLVE_KEYS',
  'META_PROPOSE',
] as const satisfies readonly (keyof typeof RpcMethod)[]

interface Times {
  readonly call: string
  readonly success: Histogram
  readonly failed: Histogram
}

/** How long this broker takes for the calls of managers. */
export class CallTimes {
  readonly #byMethod: (Times | undefined)[] = []

  constructor() {
    for (const name of MEASURED)
      this.#byMethod[RpcMethod[name]] = {
        call: name.toLowerCase(),
        success: new Histogram(LATENCY_BOUNDS),
        failed: new Histogram(LATENCY_BOUNDS),
      }
  }

  /** @param startedMs monotonic */
  succeeded(method: number, startedMs: number): void {
    this.#byMethod[method]?.success.observe((systemClock.monotonic() - startedMs) / 1000)
  }

  failed(method: number, startedMs: number): void {
    this.#byMethod[method]?.failed.observe((systemClock.monotonic() - startedMs) / 1000)
  }

  *durations(): Iterable<readonly [Labels, Histogram]> {
    for (const times of this.#byMethod) {
      if (times === undefined) continue
      const { call, success, failed } = times
      yield [{ call, outcome: 'success' }, success]
      yield [{ call, outcome: 'failed' }, failed]
    }
  }
}
