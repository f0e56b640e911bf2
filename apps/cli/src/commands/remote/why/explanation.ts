import type { AuditEvent } from '../audit-trail.js'

/** The result of `sluice why`. */
export interface Explanation {
  /** The explanation, with the most important sentence first. */
  readonly answer: readonly string[]
  /** The related audit events, oldest first. */
  readonly events: readonly AuditEvent[]
  /** Sentences that say which information the cluster does not record. */
  readonly unknown: readonly string[]
}

/**
 * The broker, client or partition that `sluice why` was asked about does not exist, and the audit trail has no record
 * of it.
 */
export class NothingKnownError extends Error {
  override readonly name = 'NothingKnownError'
}
