import type { AuditQuery, BrokerStatus, HealthQuery, ResponseOf } from '@sluice/contracts'
import type { AuditEvent, ClientType, HealthCheck, MetadataState } from '@sluice/metadata'
import { flushStallView } from './flush-stall-view.js'
import { searchHealth } from './health-search.js'

/** Matches a row of the `health_checks` table. */
type HealthCheckView = ResponseOf<'listHealthChecks'>['health_checks'][number]
type AuditEventView = ResponseOf<'listAuditEvents'>['audit_events'][number]

/** `next` is the cursor of the following page, or null on the last one. */
export interface Page<T, Next> {
  readonly rows: readonly T[]
  readonly next: Next | null
}

export async function healthPage(
  state: MetadataState,
  query: HealthQuery,
  now: number,
): Promise<Page<HealthCheckView, string>> {
  const rows: HealthCheckView[] = []
  await searchHealth(state, { ...query, includesGroups: true, now }, (check) => {
    rows.push({ ...healthView(check), ...clientView(state, check) })
    return rows.length <= query.limit
  })
  if (rows.length <= query.limit) return { rows, next: null }
  const { type, id } = rows[query.limit - 1]!
  return { rows: rows.slice(0, query.limit), next: `${type}/${id}` }
}

export function clientCounts(state: MetadataState, type: ClientType): Record<HealthCheck['status'], number> {
  const alive = state.aliveIds(type).size
  return { alive, dead: state.clients(type).size - alive }
}

/** The brokers are queried only if `rows` includes a live broker. */
export async function withFlushStalls(
  rows: readonly HealthCheckView[],
  askBrokers: () => Promise<ReadonlyMap<number, BrokerStatus>>,
): Promise<readonly HealthCheckView[]> {
  if (!rows.some(({ type, status }) => type === 'broker' && status === 'alive')) return rows
  const statuses = await askBrokers()
  return rows.map((row) =>
    row.type === 'broker' ? { ...row, ...flushStallView(statuses.get(row.id)) } : row,
  )
}

export function auditPage(state: MetadataState, query: AuditQuery): Page<AuditEventView, number> {
  const events = [...state.auditEvents()]
  if (query.newestFirst) events.reverse()
  const rows: AuditEventView[] = []
  for (const event of events) {
    if (!isAsked(event, query)) continue
    if (rows.length === query.limit) return { rows, next: rows.at(-1)!.id }
    rows.push(eventView(event))
  }
  return { rows, next: null }
}

function isAsked({ id, at, kind, subject }: AuditEvent, query: AuditQuery): boolean {
  if (query.after !== undefined && (query.newestFirst ? id >= query.after : id <= query.after)) return false
  if (at < query.since || at >= query.until) return false
  if (query.kind !== undefined && kind !== query.kind) return false
  return query.subject === undefined || subject === query.subject
}

function healthView({ type, id, lastSeenAt, status, since, reason }: HealthCheck): HealthCheckView {
  return {
    type,
    id,
    last_seen_at: new Date(lastSeenAt).toISOString(),
    status,
    since: new Date(since).toISOString(),
    reason,
  }
}

function clientView(
  state: MetadataState,
  { type, id }: HealthCheck,
): Pick<HealthCheckView, 'topic' | 'group' | 'ephemeral' | 'hosts'> {
  const consumer = type === 'consumer' ? state.consumer(id) : undefined
  const client = type === 'producer' ? state.producer(id) : consumer
  if (client === undefined) return {}
  return {
    topic: client.topic,
    ...(consumer?.groupName === undefined ? {} : { group: consumer.groupName }),
    ...(client.isEphemeral && { ephemeral: true }),
    ...(client.hosts === undefined ? {} : { hosts: client.hosts }),
  }
}

function eventView({ id, at, kind, subject, reason, by }: AuditEvent): AuditEventView {
  return { id, time: new Date(at).toISOString(), kind, subject, reason, by: by ?? null }
}
