import { brokerRpc, emptyJson } from '../calls/define-rpc.js'
import { array, boolean, number, object, type Of, string } from '../calls/json-shape.js'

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

/** The certificates of one process that have expired, or will soon. */
const certificateReport = object({ process: string, expiring: array(certificateExpiry) })
export type CertificateReport = Of<typeof certificateReport>
export const certificateReports = array(certificateReport)

export const CERTIFICATE_RPCS = {
  /** A manager's report, and those of its load balancers. Since version 0.6.0. */
  REPORT_CERTIFICATES: brokerRpc({
    method: 250,
    retry: 'idempotent',
    request: certificateReports,
    response: emptyJson,
  }),
}
