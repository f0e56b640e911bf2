import { query } from '../api.js'
import { BrokerTable } from '../parts/broker-table.js'
import { Failure } from '../parts/failure.js'
import { Problems, problemsOf } from '../parts/problems.js'
import { type Column, Table } from '../parts/table.js'
import { UnhealthyPartitions } from '../parts/unhealthy-partitions.js'
import type { AuditEvent, Broker, ClusterOverview } from '../responses.js'
import { moment } from '../text.js'
import { useResponse } from '../use-response.js'

const EVERY_MS = 5000

const EVENTS: readonly Column<AuditEvent>[] = [
  { name: 'Time', cell: ({ time }) => moment(time) },
  { name: 'Event', cell: ({ kind }) => kind },
  { name: 'Reason', cell: ({ reason }) => reason },
]

export function BrokerPage({ id }: { readonly id: string }) {
  const { data, failure, reload } = useResponse<{ readonly brokers: readonly Broker[] }>('brokers', EVERY_MS)
  const overview = useResponse<ClusterOverview>('overview', EVERY_MS)
  const audit = useResponse<{ readonly audit_events: readonly AuditEvent[] }>(
    `audit-events${query({ subject: `broker/${id}`, order: 'newest', limit: 10 })}`,
    EVERY_MS,
  )
  const isThis = (other: number | undefined): boolean => String(other) === id
  const broker = data?.brokers.find(({ broker_id }) => isThis(broker_id))
  return (
    <>
      <nav aria-label="Breadcrumb">
        <a href="#/">Overview</a> ›
      </nav>
      <h1>Broker {id}</h1>
      <Failure failure={failure ?? overview.failure ?? audit.failure} />
      {data !== undefined && broker === undefined ? (
        <p class="nothing">The cluster has no such broker.</p>
      ) : null}
      {broker === undefined ? null : (
        <>
          <Problems problems={problemsOf(overview.data).filter(({ broker_id }) => isThis(broker_id))} />
          <p>Its last heartbeat was at {moment(broker.last_seen)}.</p>
          <BrokerTable caption="Status" brokers={[broker]} onChange={reload} />
          {overview.data === undefined ? null : (
            <section>
              <h2>Affected partitions</h2>
              <UnhealthyPartitions
                partitions={overview.data.unhealthy_partitions.filter(({ missing }) => missing.some(isThis))}
                nothing="No listed partition lacks its replica on this broker."
              />
            </section>
          )}
          <h2>Recent events</h2>
          <Table
            caption="Events, newest first"
            columns={EVENTS}
            rows={audit.data?.audit_events ?? []}
            keyOf={(event) => event.id}
            nothing="No events."
          />
        </>
      )}
    </>
  )
}
