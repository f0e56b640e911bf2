import { brokerRpc, emptyJson } from '../calls/define-rpc.js'
import { array, boolean, number, object, type Of, optional, string } from '../calls/json-shape.js'

const certificateExpiry = object({
  file: string,
  /** `certificate` for the process's own, `chain` for the rest of its file, or `ca`. */
  kind: string,
  subject: string,
  fingerprint: string,
  expiresAt: number,
  /** Whether peers need it to verify the process's certificate. A CA file can also hold the CAs of others. */
  isNeeded: boolean,
})
export type CertificateExpiry = Of<typeof certificateExpiry>

const stallReport = object({
  /** The same for all services that share a process. */
  id: string,
  count: number,
  windowMs: number,
  /** The CPU time of the longest stall, and what ran in it. */
  longestMs: number,
  activity: string,
})
export type StallReport = Of<typeof stallReport>

/** See `ReachedLimit` in the foundation. */
const reachedLimit = object({
  id: string,
  name: string,
  max: number,
  remedy: string,
  onlyDelays: optional(boolean),
})

/** The problems that only a process itself can see: expiring certificates, repeated stalls, and the limits that it has reached. */
const processReport = object({
  process: string,
  expiring: array(certificateExpiry),
  stalls: optional(stallReport),
  limits: optional(array(reachedLimit)),
})
export type ProcessReport = Of<typeof processReport>
export const processReports = array(processReport)

export const PROCESS_REPORT_RPCS = {
  /** A manager's report, and those of its load balancers. */
  REPORT_PROCESSES: brokerRpc({
    method: 250,
    retry: 'idempotent',
    request: processReports,
    response: emptyJson,
  }),
}
