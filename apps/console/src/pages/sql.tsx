import { useState } from 'preact/hooks'
import type { Broker } from '../responses.js'
import { ApiFailure, at, request } from '../api.js'
import { Failure } from '../parts/failure.js'
import { Table } from '../parts/table.js'
import { Allowed } from '../permissions.js'
import { useResponse } from '../use-response.js'

interface Rows {
  readonly columns: readonly string[]
  readonly rows: readonly (readonly (string | null)[])[]
  readonly message: string
}

const EXAMPLE = `SELECT partition, message_offset, produced_at, key, value
FROM messages
ORDER BY produced_at DESC
LIMIT 20`

/** The page that runs SQL queries in one broker's database, which holds the partitions that the broker replicates. */
export function Sql() {
  const { data, failure: listFailure } = useResponse<{ readonly brokers: readonly Broker[] }>('brokers')
  const [failure, setFailure] = useState<ApiFailure>()
  const [found, setFound] = useState<Rows>()
  const [isBusy, setBusy] = useState(false)
  const run = async (form: HTMLFormElement): Promise<void> => {
    const fields = new FormData(form)
    const broker = fields.get('broker') as string
    setBusy(true)
    setFailure(undefined)
    try {
      const body = { query: fields.get('query'), rows_max: Number(fields.get('rows')) }
      setFound(await request<Rows>('POST', at('broker', broker, 'sql'), body))
    } catch (error) {
      if (!(error instanceof ApiFailure)) throw error
      setFound(undefined)
      setFailure(error)
    } finally {
      setBusy(false)
    }
  }
  return (
    <section>
      <h1>SQL</h1>
      <p>
        Each broker stores its replicas in its own PostgreSQL database. Queries are read-only and time out
        after 10 seconds. With access control, they need the scope <code>admin:*</code>.
      </p>
      <Failure failure={listFailure} />
      <Allowed to="querySql">
        <form
          class="fields"
          onSubmit={(event) => {
            event.preventDefault()
            void run(event.currentTarget)
          }}
        >
          <label class="wide">
            Query
            <textarea name="query" rows={6} required spellcheck={false} defaultValue={EXAMPLE} />
          </label>
          <label>
            Broker
            <select name="broker" required>
              {data?.brokers.map(({ broker_id }) => (
                <option key={broker_id}>{broker_id}</option>
              ))}
            </select>
          </label>
          <label>
            Row limit
            <input name="rows" type="number" min={1} max={1000} defaultValue={100} required />
          </label>
          <button class="main" disabled={isBusy}>
            Run
          </button>
        </form>
      </Allowed>
      <Failure failure={failure} />
      <p role="status">{isBusy ? 'Running…' : found?.message}</p>
      {found === undefined ? null : <Found {...found} />}
    </section>
  )
}

function Found({ columns, rows }: Rows) {
  return (
    <Table
      caption="Result"
      columns={columns.map((name, i) => ({
        name,
        cell: ({ values }: { readonly values: Rows['rows'][number] }) => {
          const value = values[i] ?? null
          return value === null ? <span class="nothing">NULL</span> : <code class="wraps">{value}</code>
        },
      }))}
      rows={rows.map((values, row) => ({ row, values }))}
      keyOf={({ row }) => row}
      nothing="The query returned no rows."
    />
  )
}
