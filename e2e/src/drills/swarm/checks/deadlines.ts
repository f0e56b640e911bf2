import type { Message, Topic } from '../ledger.js'
import type { Swarm } from '../swarm.js'

/** An upper bound. A republished copy has its original's fields, but no deadline. */
export function latestStartOf({ repeatable }: Topic, { id, fields, position, wasRetried }: Message): number {
  if (wasRetried === true || repeatable.has(id)) return Infinity
  return Number(
    fields['expires_at'] ?? (position?.seenAt ?? Infinity) + Number(fields['expires_in_ms'] ?? Infinity),
  )
}

/** A lower bound for the deadline. The model does not know that of a tick or a copy. */
export function earliestExpiryOf({ repeatable }: Topic, { id, fields, dueAt }: Message): number {
  if (repeatable.has(id)) return 0
  return Number(fields['expires_at'] ?? dueAt + Number(fields['expires_in_ms'] ?? Infinity))
}

/** Returns whether a message's jobs are not running, and cannot start at this time or later. */
export function isOverdue({ leases }: Swarm, message: Message, latestStart: number, at: number): boolean {
  const mayBeRunning =
    message.mayHaveUnknownLease === true || leases.some((lease) => lease.message === message)
  return latestStart < at && message.wasRetried !== true && !mayBeRunning
}
