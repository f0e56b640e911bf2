/** The query parameters of `GET /health-checks` that the user has chosen. */
export interface ClientFilter {
  readonly status?: string
  readonly topic?: string
  readonly inactive_ms?: string
}

export const INACTIVE_PERIODS: Readonly<Record<string, string>> = {
  3_600_000: '1 hour',
  86_400_000: '1 day',
  604_800_000: '7 days',
  2_592_000_000: '30 days',
}

export function ClientFilters({ onFilter }: { readonly onFilter: (filter: ClientFilter) => void }) {
  const apply = (event: Event): void => {
    event.preventDefault()
    const fields = [...new FormData(event.currentTarget as HTMLFormElement)]
    onFilter(Object.fromEntries(fields.filter(([, value]) => value !== '')))
  }
  return (
    <form class="fields" aria-label="Filters" onInput={apply} onSubmit={apply}>
      <label>
        Status
        <select name="status">
          <option value="">any</option>
          <option>alive</option>
          <option>dead</option>
        </select>
      </label>
      <label>
        Topic
        <input name="topic" type="search" placeholder="Exact name" />
      </label>
      <label>
        Inactive for at least
        <select name="inactive_ms">
          <option value="">any time</option>
          {Object.entries(INACTIVE_PERIODS).map(([ms, name]) => (
            <option key={ms} value={ms}>
              {name}
            </option>
          ))}
        </select>
      </label>
    </form>
  )
}
