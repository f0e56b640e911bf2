import { delayedTicket } from './delayed-ticket.js'
import { type ScheduledMessage, userIdOfName } from './scheduled-message.js'

/** A schedule log keeps the records of its cancelled jobs as messages with due times from here on. */
export const CANCELLED_FROM = 4e14
/** A record's due time is this minus the time of the cancellation, so the newest comes first. */
export const CANCELLED_TO = 5e14
export const CANCELLED_DELAYS_MAX = 10_000
/** What a record keeps of its job. A key that was cut is longer than any that a list can ask for. */
export const CANCELLED_BYTES_MAX = { key: 1025, value: 1024, headers: 4096 } as const

/** Returns true if the record of a cancelled job has its whole message. Before 0.8.0, a job without headers looked like one that lost them. */
export function isWholeRecord({ key, value, details }: ScheduledMessage): boolean {
  return (
    value.length === details.cancelled?.sizeBytes &&
    (key?.length ?? 0) < CANCELLED_BYTES_MAX.key &&
    details.headers !== undefined
  )
}

/** Returns the ticket in a delayed job's id. It never changes. */
export function ticketOf({
  sequence,
  dueAt,
  details,
}: ScheduledMessage & { readonly sequence: number }): string {
  const { firstTicket, dedupKey, ticket, ticketBase } = details
  return (
    firstTicket ?? (dedupKey === undefined ? ticket : undefined) ?? delayedTicket(sequence, dueAt, ticketBase)
  )
}

/** Returns the ticket that the publisher received. It differs from `ticketOf` for an outbox message with a dedup key. */
export function receiptTicketOf(message: ScheduledMessage & { readonly sequence: number }): string {
  return message.details.ticket ?? ticketOf(message)
}

/** Returns the sequence with which a delayed job was published. */
export function firstSequenceOf({
  sequence,
  details,
}: ScheduledMessage & { readonly sequence: number }): number {
  return details.firstSequence ?? sequence
}

/** Returns the end of a delayed job's id: its dedup key, its schedule id, or nothing. It finds the job after a move. */
export function labelOf({ name, details }: ScheduledMessage): string {
  return details.dedupKey ?? details.cancelled?.scheduleId ?? userIdOfName(name) ?? ''
}
