import { hostname } from 'node:os'
import type { ProcessReport } from '@sluice/contracts'
import { type Clock, reachedLimits, sharedInterval } from '@sluice/foundation'
import type { Certificates } from './certificates.js'
import { repeatedStalls } from './stalls/stall-watch.js'

const SEND_MS = 1000
/** A report lapses unless it is repeated, so a renewal or a stopped process needs no message. */
const LAPSE_MS = 5000
const PROCESSES_MAX = 1000

/**
 * The expiring certificates, stalls and reached limits of this process, and of those that report to it. Load balancers report to
 * their read managers, and managers to every broker, whose statistics any read manager can ask for.
 */
export class ProcessReports {
  readonly #process: string
  readonly #own: readonly Certificates[]
  readonly #clock: Clock
  /** By process, the oldest first. */
  readonly #received = new Map<string, { readonly report: ProcessReport; readonly at: number }>()

  constructor(process: string, own: readonly (Certificates | undefined)[], clock: Clock) {
    this.#process = process
    this.#own = [...new Set(own)].filter((one) => one !== undefined)
    this.#clock = clock
  }

  /** Omits the processes that have nothing to report. */
  get current(): readonly ProcessReport[] {
    for (const [process, { at }] of this.#received)
      if (this.#clock.monotonic() - at > LAPSE_MS) this.#received.delete(process)
    const expiring = this.#own.flatMap((one) => one.expiring(this.#clock.now()))
    const others = Array.from(this.#received.values(), ({ report }) => report)
    const stalls = repeatedStalls()
    const limits = reachedLimits()
    if (expiring.length + limits.length === 0 && stalls === undefined) return others
    return [
      { process: this.#process, expiring, ...(stalls && { stalls }), ...(limits.length > 0 && { limits }) },
      ...others,
    ]
  }

  record(reports: readonly ProcessReport[]): void {
    for (const report of reports) {
      this.#received.delete(report.process)
      this.#received.set(report.process, { report, at: this.#clock.monotonic() })
      if (this.#received.size > PROCESSES_MAX) this.#received.delete(this.#received.keys().next().value!)
    }
  }

  /** Calls `send` every second while there are reports. Returns a function that stops that. */
  forward(send: (reports: readonly ProcessReport[]) => void): () => void {
    return sharedInterval(SEND_MS, () => {
      const reports = this.current
      if (reports.length > 0) send(reports)
    })
  }
}

/** Names a process that has no id in the cluster, such as `load balancer 10.0.0.1:8080`. */
export function processAt(
  name: string,
  { host, port }: { readonly host: string; readonly port: number },
): string {
  return `${name} ${host === '0.0.0.0' || host === '::' ? hostname() : host}:${port}`
}
