import type { AuditEvent } from '../audit-trail.js'
import { durationText } from '../../../terminal/amount-text.js'
import type { BrokerView } from '../broker-view.js'
import type { HealthCheck } from '../health-checks.js'
import { type Explanation, NothingKnownError } from './explanation.js'

export interface BrokerFacts {
  readonly id: number
  /** Undefined when it is no part of the cluster. */
  readonly view: BrokerView | undefined
  readonly check: HealthCheck | undefined
  /** Of the broker, oldest first. */
  readonly events: readonly AuditEvent[]
  /** The silence after which a broker counts as dead. */
  readonly deadAfterMs: number
  /** The last errors in its log, where that can be read. */
  readonly lastErrors: readonly string[]
}

/** Why a broker is dead, away, or what it is. @throws NothingKnownError */
export function explainBroker(facts: BrokerFacts): Explanation {
  const { id, view, events, deadAfterMs, lastErrors } = facts
  if (view === undefined && events.length === 0)
    throw new NothingKnownError(`the cluster has no broker ${id}, and the audit trail knows of none`)
  return {
    answer: [
      view === undefined ? leftText(facts) : lifeText(facts, view),
      ...(view === undefined ? [] : stateText(view, events)),
      ...(lastErrors.length === 0
        ? []
        : ['The last errors in its log:', ...lastErrors.map((line) => `  ${line}`)]),
    ],
    events,
    unknown: [
      `The audit trail does not record why a process ended, nor that a broker was away for less than ${durationText(deadAfterMs)} (dead_after_ms).`,
    ],
  }
}

function leftText({ id, events }: BrokerFacts): string {
  const end = events.findLast(({ kind }) => kind === 'broker-removed' || kind === 'broker-lost')
  return end === undefined
    ? `Broker ${id} is no part of the cluster.`
    : `Broker ${id} is no part of the cluster since ${end.time}: ${end.reason}${byText(end)}.`
}

function lifeText({ id, check, events, deadAfterMs }: BrokerFacts, view: BrokerView): string {
  const lastSeen = check?.last_seen_at ?? view.last_seen
  if (view.status === 'dead')
    return `Broker ${id} counts as dead since ${check?.since ?? lastSeen}: ${check?.reason ?? 'it is silent'}. It was last heard of at ${lastSeen}.`
  if (view.version === null)
    return `Broker ${id} does not answer. It was last heard of at ${lastSeen}, and counts as dead after ${durationText(deadAfterMs)} of silence.`
  const death = events.findLast(({ kind }) => kind === 'broker-dead')
  if (death === undefined) return `Broker ${id} is alive, and the audit trail knows of no death.`
  const back = events.find(({ kind, id: at }) => kind === 'broker-alive' && at > death.id)
  return `Broker ${id} is alive. It counted as dead from ${death.time}${back === undefined ? '' : ` to ${back.time}`}: ${death.reason}.`
}

function stateText({ state }: BrokerView, events: readonly AuditEvent[]): readonly string[] {
  if (state === 'active') return []
  const change = events.findLast(({ kind }) => kind === 'broker-state-changed')
  if (change === undefined) return [`Its state is ${state}.`]
  return [`Its state is ${state} since ${change.time}: ${change.reason}${byText(change)}.`]
}

function byText({ by }: AuditEvent): string {
  return by === null ? '' : ` (${by})`
}
