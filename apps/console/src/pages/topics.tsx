import { useState } from 'preact/hooks'
import type { Topic } from '../responses.js'
import { ApiFailure, at, request } from '../api.js'
import { Failure } from '../parts/failure.js'
import { type Column, Table } from '../parts/table.js'
import { count, moment } from '../text.js'
import { useResponse } from '../use-response.js'

const SHOWN_MAX = 100

const COLUMNS: readonly Column<Topic>[] = [
  { name: 'Topic', cell: ({ name }) => <a href={`#/${at('topics', name)}`}>{name}</a> },
  { name: 'Partitions', isNumber: true, cell: ({ partitions }) => count(partitions.length) },
  { name: 'Replication factor', isNumber: true, cell: ({ replication_factor }) => count(replication_factor) },
  { name: 'Created', cell: ({ created_at }) => moment(created_at) },
]

export function Topics() {
  const { data, failure, reload } = useResponse<{ readonly details: readonly Topic[] }>('topics', 10_000)
  const [search, setSearch] = useState('')
  const all = data?.details ?? []
  const found = all.filter(({ name }) => name.toLowerCase().includes(search.trim().toLowerCase()))
  return (
    <>
      <h1>Topics</h1>
      <Failure failure={failure} />
      {data === undefined ? null : (
        <>
          <form class="fields" onSubmit={(event) => event.preventDefault()}>
            <label>
              Search
              <input
                type="search"
                value={search}
                placeholder="Topic name"
                onInput={({ currentTarget }) => setSearch(currentTarget.value)}
              />
            </label>
          </form>
          <Table
            caption={
              found.length > SHOWN_MAX
                ? `Showing the first ${SHOWN_MAX} of ${count(found.length)} topics`
                : 'Topics'
            }
            columns={COLUMNS}
            rows={found.slice(0, SHOWN_MAX)}
            keyOf={({ name }) => name}
            nothing={all.length === 0 ? 'No topics yet. Create one below.' : 'No topics match your search.'}
          />
          <NewTopic onMade={reload} />
        </>
      )}
    </>
  )
}

function NewTopic({ onMade }: { readonly onMade: () => void }) {
  const [failure, setFailure] = useState<ApiFailure>()
  const [told, setTold] = useState('')
  const make = async (form: HTMLFormElement): Promise<void> => {
    const fields = new FormData(form)
    setFailure(undefined)
    setTold('')
    try {
      const { message } = await request<{ readonly message: string }>('POST', 'topics', {
        topic_name: fields.get('name'),
        partitions: Number(fields.get('partitions')),
      })
      setTold(message)
      form.reset()
      onMade()
    } catch (error) {
      if (!(error instanceof ApiFailure)) throw error
      setFailure(error)
    }
  }
  return (
    <section>
      <h2>New topic</h2>
      <form
        class="fields"
        onSubmit={(event) => {
          event.preventDefault()
          void make(event.currentTarget)
        }}
      >
        <label>
          Name
          <input
            name="name"
            required
            maxLength={200}
            pattern="[A-Za-z0-9._\-]+"
            title="Use letters, digits, dots, hyphens and underscores"
          />
        </label>
        <label>
          Partitions
          <input name="partitions" type="number" min={1} max={64} defaultValue="1" required />
        </label>
        <button class="main">Create</button>
      </form>
      <Failure failure={failure} />
      <p role="status">{told}</p>
    </section>
  )
}
