import type { Sluice } from '@sluice/client'
import { printable } from '../../terminal/printable.js'

/** An event of the audit trail in an answer of the API. */
export interface AuditEvent {
  readonly id: number
  readonly time: string
  readonly kind: string
  readonly subject: string
  readonly reason: string
  /** null where nobody asked for it. */
  readonly by: string | null
}

export interface EventQuery {
  readonly subject?: string
  readonly kind?: string
  readonly since?: string
}

/** In one answer of the API. */
export const EVENTS_MAX = 10_000

/** The newest events that fit, the oldest of them first. */
export async function newestEvents(
  sluice: Sluice,
  query: EventQuery,
  limit: number,
): Promise<readonly AuditEvent[]> {
  return (await eventsOf(sluice, { ...query, order: 'newest', limit })).toReversed()
}

/** @param after the id of the last event that is known */
export function eventsAfter(
  sluice: Sluice,
  query: EventQuery,
  after: number,
): Promise<readonly AuditEvent[]> {
  return eventsOf(sluice, { ...query, order: 'oldest', after, limit: EVENTS_MAX })
}

/** Columns of a fixed width, because further events may follow. */
export function eventLine({ time, kind, subject, reason, by }: AuditEvent): string {
  const asked = by === null ? '' : `  (by ${by})`
  return printable(`${time}  ${kind.padEnd(20)}  ${subject.padEnd(20)}  ${reason}${asked}`)
}

async function eventsOf(
  sluice: Sluice,
  query: EventQuery & {
    readonly order: 'oldest' | 'newest'
    readonly limit: number
    readonly after?: number
  },
): Promise<readonly AuditEvent[]> {
  const fields = new URLSearchParams()
  for (const [name, value] of Object.entries(query)) fields.set(name, String(value))
  const answer = await sluice.request('GET', `/audit-events?${fields.toString()}`)
  return answer['audit_events'] as readonly AuditEvent[]
}
