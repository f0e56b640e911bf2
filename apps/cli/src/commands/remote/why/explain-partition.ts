import type { AuditEvent } from '../audit-trail.js'
import type { Explanation } from './explanation.js'
import { causeOfPlan } from './plan-cause.js'

const UNKNOWN = [
  'The audit trail does not record elections: which broker led the partition at what time is in the logs of the brokers.',
]

/**
 * Why the replicas of a partition are where they are.
 * @param events of the partition
 * @param plans events of the kind `plan-started`
 */
export function explainPartition(
  partition: string,
  events: readonly AuditEvent[],
  plans: readonly AuditEvent[],
): Explanation {
  const move = events.findLast(({ kind }) => /^(?:replicas-moved|move-[a-z]+)$/.test(kind))
  if (move === undefined)
    return {
      answer: [`${partition} has never moved, as far as the audit trail goes back.`],
      events,
      unknown: UNKNOWN,
    }
  // One plan runs at a time, so the newest one before the move is its plan.
  const plan = plans.findLast(({ id }) => id < move.id)
  return {
    answer: [
      `${SENTENCES[move.kind] ?? move.kind} at ${move.time}: ${move.reason}.`,
      ...(plan === undefined
        ? []
        : [`That is part of ${plan.subject.replace('/', ' ')}: ${causeOfPlan(plan)}.`]),
    ],
    events: plan === undefined ? events : [...events, plan].sort((a, b) => a.id - b.id),
    unknown: UNKNOWN,
  }
}

const SENTENCES: Readonly<Record<string, string>> = {
  'move-started': 'Its replicas move since',
  'replicas-moved': 'Its replicas have moved',
  'move-undoing': 'Its move is undone since',
  'move-undone': 'Its move was undone',
  'move-failed': 'Its move failed',
  'move-skipped': 'Its move was left out',
}
