import { useState } from 'preact/hooks'
import type { TopicStats } from '../responses.js'
import { ApiFailure, at, request } from '../api.js'
import { Failure } from '../parts/failure.js'
import { Fold } from '../parts/fold.js'
import { Search } from '../parts/search.js'
import { type Column, numberColumn, Table } from '../parts/table.js'
import { Allowed, SOME_TOPIC } from '../permissions.js'
import { DefaultRetention } from '../settings/retention-settings.js'
import { bytes, rate } from '../text.js'
import { useResponse } from '../use-response.js'

const COLUMNS: readonly Column<TopicStats>[] = [
  {
    name: 'Topic',
    isName: true,
    cell: ({ topic }) => <a href={`#/${at('topics', topic)}`}>{topic}</a>,
    sortBy: ({ topic }) => topic,
  },
  numberColumn('Messages', ({ messages }) => messages),
  numberColumn('Size', ({ size_bytes }) => size_bytes, bytes),
  numberColumn('msg/s', ({ publish_rate }) => publish_rate, rate),
  numberColumn('Groups', ({ groups }) => groups),
  numberColumn('Highest lag', ({ lag }) => lag),
  numberColumn('Partitions', ({ partitions }) => partitions),
  {
    name: 'Replication',
    cell: ({ leaderless, under_replicated: short }) => {
      if (leaderless > 0) return <span class="badge error">no leader</span>
      return short > 0 ? (
        <span class="badge warning">under-replicated</span>
      ) : (
        <span class="badge good">healthy</span>
      )
    },
    sortBy: ({ leaderless, under_replicated: short }) => (leaderless > 0 ? 0 : short > 0 ? 1 : 2),
  },
]

export function Topics() {
  const { data, failure, reload } = useResponse<{ readonly topics: readonly TopicStats[] }>(
    'topic-stats',
    5000,
  )
  const [search, setSearch] = useState('')
  const all = data?.topics ?? []
  return (
    <>
      <h1>Topics</h1>
      <Failure failure={failure} />
      {data === undefined ? null : (
        <>
          <Search placeholder="Topic name" onSearch={setSearch} />
          <Table
            caption="Topics"
            columns={COLUMNS}
            rows={all.filter(({ topic }) => topic.toLowerCase().includes(search))}
            keyOf={({ topic }) => topic}
            pageSize={50}
            sortedBy="Topic"
            nothing={all.length === 0 ? 'No topics yet.' : 'No topics match your search.'}
          />
          <Allowed to="createTopic" topic={SOME_TOPIC}>
            <NewTopic onMade={reload} />
          </Allowed>
          <Allowed to="changeSettings">
            <Fold kind="panel" summary="Edit the default retention">
              <DefaultRetention />
            </Fold>
          </Allowed>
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
