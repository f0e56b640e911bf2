import type { AuditEvent } from '../audit-trail.js'

/** Why something happened, as far as the cluster knows. */
export interface Explanation {
  /** Sentences, the most important first. */
  readonly answer: readonly string[]
  /** What the audit trail has about it, oldest first. */
  readonly events: readonly AuditEvent[]
  /** What nobody has recorded, in sentences. */
  readonly unknown: readonly string[]
}

/** Nothing has the name that was asked for, and nothing is known of it. */
export class NothingKnownError extends Error {
  override readonly name = 'NothingKnownError'
}
