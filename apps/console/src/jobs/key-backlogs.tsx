import type { ResponseOf } from '@sluice/contracts'
import { at, query } from '../api.js'
import { escapeControls } from '../control-characters.js'
import { Failure } from '../parts/failure.js'
import { type Column, numberColumn, Table } from '../parts/table.js'
import { count } from '../text.js'
import { useResponse } from '../use-response.js'
import { type JobPlace, jobsLink } from './job-place.js'

type Backlogs = ResponseOf<'listKeys'>

const SHOWN_MAX = 50

const columnsOf = (place: JobPlace): readonly Column<Backlogs['keys'][number]>[] => [
  {
    name: 'Key',
    isName: true,
    cell: ({ key, key_base64 }) => {
      const text = key_base64 === undefined ? (key ?? undefined) : `${key_base64} (base64)`
      if (text === undefined) return <span class="nothing">no key</span>
      const shown = (
        <code class="clamped" title={escapeControls(text)}>
          {text}
        </code>
      )
      return key_base64 === undefined ? (
        <a href={jobsLink(place, 'waiting', { by: 'key', text })}>{shown}</a>
      ) : (
        shown
      )
    },
  },
  numberColumn('Waiting or retrying', ({ waiting }) => waiting),
  numberColumn('Active', ({ active }) => active),
  { name: 'Partition', cell: ({ partition }) => partition },
]

export function KeyBacklogs({ topic, group }: JobPlace) {
  const { data, failure } = useResponse<Backlogs>(
    at('topics', topic, 'keys') + query({ group, limit: SHOWN_MAX }),
    5000,
  )
  return (
    <>
      <Failure failure={failure} />
      {data && (
        <Table
          caption="Keys with the largest backlog"
          columns={columnsOf({ topic, group })}
          rows={data.keys}
          keyOf={({ partition, key, key_base64 }) => JSON.stringify([partition, key, key_base64])}
          nothing={data.uncounted === 0 ? 'No key has a backlog.' : ''}
        />
      )}
      {data !== undefined && data.uncounted > 0 && (
        <p class="nothing">Waiting messages that are not yet counted by key: {count(data.uncounted)}.</p>
      )}
    </>
  )
}
