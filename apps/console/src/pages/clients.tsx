import { useState } from 'preact/hooks'
import type { HealthCheck } from '../responses.js'
import { query } from '../api.js'
import { Failure } from '../parts/failure.js'
import { type Column, Table } from '../parts/table.js'
import { moment } from '../text.js'
import { useResponse } from '../use-response.js'

const COLUMNS: readonly Column<HealthCheck>[] = [
  { name: 'ID', cell: ({ id }) => id },
  { name: 'Status', cell: ({ status }) => status },
  { name: 'Last seen', cell: ({ last_seen_at }) => moment(last_seen_at) },
  { name: 'Reason', cell: ({ reason }) => reason },
]

interface Page {
  readonly health_checks: readonly HealthCheck[]
  readonly next_after: string | null
}

/** Lists all registered consumers and producers with their health status. */
export function Clients() {
  return (
    <>
      <h1>Clients</h1>
      <ClientList type="consumer" title="Consumers" />
      <ClientList type="producer" title="Producers" />
    </>
  )
}

function ClientList({ type, title }: { readonly type: 'consumer' | 'producer'; readonly title: string }) {
  const [start, setStart] = useState<{ readonly after?: string }>({})
  const { data, failure } = useResponse<Page>(`health-checks${query({ type, limit: 20, ...start })}`, 5000)
  return (
    <section aria-label={title}>
      <h2>{title}</h2>
      <Failure failure={failure} />
      {data === undefined ? null : (
        <>
          <Table
            caption={`Registered ${type}s`}
            columns={COLUMNS}
            rows={data.health_checks}
            keyOf={({ id }) => id}
            nothing={`No ${type}s are registered.`}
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
          </div>
        </>
      )}
    </section>
  )
}
