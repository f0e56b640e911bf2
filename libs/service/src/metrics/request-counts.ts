import { OPERATIONS } from '@sluice/contracts'
import type { ErrorCode } from '@sluice/domain'
import { Histogram, LATENCY_BOUNDS } from './histogram.js'
import type { Labels } from './series.js'

/** The operation label of requests outside the public API, such as those between processes. */
const OTHER = 'other'
/** Long polls have their own label, because their duration is waiting time, not latency. */
const WAITING = 'waitForMessages'

/** The request durations of one operation by outcome, in seconds. */
export class OperationRequests {
  readonly success = new Histogram(LATENCY_BOUNDS)
  /** Requests that ended with a client error (HTTP 4xx). */
  readonly refused = new Histogram(LATENCY_BOUNDS)
  /** Requests that ended with a server error (HTTP 5xx). */
  readonly failed = new Histogram(LATENCY_BOUNDS)
  /** Requests whose client disconnected before the response. */
  readonly abandoned = new Histogram(LATENCY_BOUNDS)
  readonly #failures = new Map<ErrorCode, number>()
  readonly name: string

  constructor(name: string) {
    this.name = name
  }

  responded(status: number, seconds: number): void {
    if (status < 400) this.success.observe(seconds)
    else if (status < 500) this.refused.observe(seconds)
    else this.failed.observe(seconds)
  }

  failedWith(code: ErrorCode): void {
    this.#failures.set(code, (this.#failures.get(code) ?? 0) + 1)
  }

  get failures(): ReadonlyMap<ErrorCode, number> {
    return this.#failures
  }
}

/** The request metrics of a process, by operation. The number of series does not grow with the number of clients. */
export class RequestCounts {
  /** Operation names by route, then by method. */
  readonly #names = new Map<string, Map<string, string>>()
  readonly #operations = new Map<string, OperationRequests>()

  constructor() {
    for (const { method, route, id } of OPERATIONS) {
      const methods = this.#names.get(route) ?? new Map<string, string>()
      this.#names.set(route, methods.set(method, id))
    }
  }

  /** @param route the registered route pattern, such as `/topics/:topic` */
  of(method: string, route: string | undefined): OperationRequests {
    return this.#named(this.#names.get(route ?? '')?.get(method) ?? OTHER)
  }

  /** The metrics of long-polling consume requests, in processes that distinguish them from other consume requests. */
  get waiting(): OperationRequests {
    return this.#named(WAITING)
  }

  #named(name: string): OperationRequests {
    const known = this.#operations.get(name)
    if (known !== undefined) return known
    const requests = new OperationRequests(name)
    this.#operations.set(name, requests)
    return requests
  }

  *durations(): Iterable<readonly [Labels, Histogram]> {
    for (const [operation, { success, refused, failed, abandoned }] of this.#operations) {
      yield [{ operation, outcome: 'success' }, success]
      yield [{ operation, outcome: 'refused' }, refused]
      yield [{ operation, outcome: 'failed' }, failed]
      yield [{ operation, outcome: 'abandoned' }, abandoned]
    }
  }

  *failures(): Iterable<readonly [Labels, number]> {
    for (const [operation, { failures }] of this.#operations)
      for (const [code, count] of failures) yield [{ operation, code }, count]
  }
}
