import type { Message, Topic } from '../ledger.js'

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
