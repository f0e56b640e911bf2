import { useState } from 'preact/hooks'
import type { HealthCheck } from '../responses.js'
import { at, query } from '../api.js'
import { type ClientFilter, ClientFilters } from '../parts/client-filters.js'
import { DeleteClients } from '../parts/delete-clients.js'
import { Failure } from '../parts/failure.js'
import { type Column, Table } from '../parts/table.js'
import { moment } from '../text.js'
import { useResponse } from '../use-response.js'

const COLUMNS: readonly Column<HealthCheck>[] = [
  { name: 'ID', cell: ({ id }) => id },
  { name: 'Status', cell: ({ status }) => status },
  { name: 'Topic', cell: ({ topic }) => topic && <a href={`#/${at('topics', topic)}`}>{topic}</a> },
  {
    name: 'Group',
    cell: ({ group }) => (group === undefined ? '–' : <a href={`#/${at('groups', group)}`}>{group}</a>),
  },
  { name: 'Host', cell: ({ hosts = ['–'] }) => hosts.map((host) => <div key={host}>{host}</div>) },
  { name: 'Last seen', cell: ({ last_seen_at }) => moment(last_seen_at) },
  { name: 'Reason', cell: ({ reason }) => reason },
  { name: 'Ephemeral', cell: ({ ephemeral }) => (ephemeral ? 'yes' : 'no') },
]

interface ListParts {
  readonly type: 'consumer' | 'producer'
  readonly title: string
  readonly filter: ClientFilter
}

interface Page {
  readonly health_checks: readonly HealthCheck[]
  readonly counts: Readonly<Record<ListParts['type'], Readonly<Record<HealthCheck['status'], number>>>>
  readonly next_after: string | null
}

export function Clients() {
  const [filter, setFilter] = useState<ClientFilter>({})
  return (
    <>
      <h1>Clients</h1>
      <p>
        <a href="#/transactions">Kafka transactions</a>
      </p>
      <p class="nothing">
        The members of a group share one consumer, whose hosts are the addresses from which members have
        joined. Kafka consumers are listed on the page of their group.
      </p>
      <ClientFilters onFilter={setFilter} />
      <div key={JSON.stringify(filter)}>
        <ClientList type="consumer" title="Consumers" filter={filter} />
        <ClientList type="producer" title="Producers" filter={filter} />
      </div>
    </>
  )
}

function ClientList({ type, title, filter }: ListParts) {
  const [start, setStart] = useState<{ readonly after?: string }>({})
  const { data, failure, reload } = useResponse<Page>(
    `health-checks${query({ type, limit: 20, ...filter, ...start })}`,
    5000,
  )
  const counts = data?.counts[type]
  return (
    <section aria-label={title}>
      <h2>{title}</h2>
      {counts && (
        <p class="nothing">
          In the cluster: {counts.alive.toLocaleString('en')} alive, {counts.dead.toLocaleString('en')} dead.
        </p>
      )}
      <Failure failure={failure} />
      {data === undefined ? null : (
        <>
          <Table
            caption={`Registered ${type}s`}
            columns={COLUMNS.filter(({ name }) => type === 'consumer' || name !== 'Group')}
            rows={data.health_checks}
            keyOf={({ id }) => id}
            isAlarm={({ status }) => status === 'dead'}
            nothing={`No ${type}s ${Object.keys(filter).length > 0 ? 'match' : 'are registered'}.`}
          />
          <div class="buttons">
            <button type="button" disabled={start.after === undefined} onClick={() => setStart({})}>
              First
            </button>
            <button
              type="button"
              disabled={data.next_after === null}
              onClick={() => setStart({ after: data.next_after! })}
            >
              Next
            </button>
            {filter.status !== 'alive' && <DeleteClients type={type} filter={filter} onDeleted={reload} />}
          </div>
        </>
      )}
    </section>
  )
}
