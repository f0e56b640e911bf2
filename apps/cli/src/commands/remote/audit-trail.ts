import type { Sluice } from '@sluice/client'
import type { ResponseOf } from '@sluice/contracts'
import { printable } from '../../terminal/printable.js'

export type AuditEvent = ResponseOf<'listAuditEvents'>['audit_events'][number]

export interface EventQuery {
  readonly subject?: string
  readonly kind?: string
  readonly since?: string
}

export const EVENTS_MAX = 10_000

/** Returns the newest `limit` audit events that match the query, oldest first. */
export async function newestEvents(
  sluice: Sluice,
  query: EventQuery,
  limit: number,
): Promise<readonly AuditEvent[]> {
  return (await eventsOf(sluice, { ...query, order: 'newest', limit })).toReversed()
}

/** Returns the matching events after the one with the id `after`, oldest first. */
export function eventsAfter(
  sluice: Sluice,
  query: EventQuery,
  after: number,
): Promise<readonly AuditEvent[]> {
  return eventsOf(sluice, { ...query, order: 'oldest', after, limit: EVENTS_MAX })
}

/** Formats an event with fixed column widths, so that events printed later line up with it. */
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
  const response = await sluice.request('GET', `/audit-events?${fields.toString()}`)
  return response['audit_events'] as readonly AuditEvent[]
}
