import type { AuditEvent } from '../audit-trail.js'
import { durationText } from '../../../terminal/amount-text.js'
import type { HealthCheck } from '../health-checks.js'
import { type Explanation, NothingKnownError } from './explanation.js'

export interface ClientFacts {
  readonly kind: 'consumer' | 'producer'
  readonly id: number
  /** Undefined when it is not registered. */
  readonly check: HealthCheck | undefined
  /** Oldest first. */
  readonly events: readonly AuditEvent[]
  /** The silence after which one counts as dead. */
  readonly deadAfterMs: number
}

/** Why a consumer or a producer counts as dead. @throws NothingKnownError */
export function explainClient({ kind, id, check, events, deadAfterMs }: ClientFacts): Explanation {
  const name = kind === 'consumer' ? 'Consumer' : 'Producer'
  if (check === undefined && events.length === 0)
    throw new NothingKnownError(`no ${kind} ${id} is registered, and the audit trail knows of none`)
  return {
    answer: [
      check === undefined
        ? `${name} ${id} is registered no more: it was deregistered, or its topic was deleted.`
        : lifeText(name, check, events),
      ...(check?.status === 'dead'
        ? [
            `A ${kind} makes itself heard by its calls, and is dead after ${durationText(deadAfterMs)} without one (dead_after_ms). It loses nothing: its next call makes it alive.`,
          ]
        : []),
    ],
    events,
    unknown: [
      `The audit trail does not record why a program stopped calling, nor registrations of ${kind}s.`,
    ],
  }
}

function lifeText(name: string, check: HealthCheck, events: readonly AuditEvent[]): string {
  const { id, status, since, reason, last_seen_at: seen } = check
  if (status === 'dead')
    return `${name} ${id} counts as dead since ${since}: ${reason}. Its last call was at ${seen}.`
  const death = events.findLast(({ kind }) => kind.endsWith('-dead'))
  return death === undefined
    ? `${name} ${id} is alive, and the audit trail knows of no death. Its last call was at ${seen}.`
    : `${name} ${id} is alive since ${since}. It counted as dead from ${death.time}: ${death.reason}.`
}
