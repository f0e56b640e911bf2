import { useState } from 'preact/hooks'
import { ApiFailure, request } from '../api.js'
import { Failure } from '../parts/failure.js'
import { PartitionSelect } from '../parts/partition-select.js'
import { useAttempt } from '../use-attempt.js'

interface Stored {
  readonly partition: string
  readonly offset: number
}

interface PublishParts {
  readonly topic: string
  readonly partitions: readonly string[]
  readonly onPublished: () => void
}

export function Publish({ topic, partitions, onPublished }: PublishParts) {
  const { isBusy, result, failure, attempt } = useAttempt()
  const [rows, setRows] = useState<readonly number[]>([])
  const publish = async (fields: FormData): Promise<string> => {
    const { partition, offset } = await publishOne(topic, {
      message: fields.get('message'),
      key: fields.get('key') === '' ? null : fields.get('key'),
      partition: fields.get('partition') === '' ? null : fields.get('partition'),
      headers: headersOf(fields),
      priority: numberOf(fields, 'priority'),
      max_deliveries: numberOf(fields, 'max_deliveries'),
    })
    onPublished()
    return `Published to ${partition} at offset ${offset}.`
  }
  return (
    <>
      <form
        class="fields"
        aria-label="Publish"
        onSubmit={(event) => {
          event.preventDefault()
          const fields = new FormData(event.currentTarget)
          attempt(() => publish(fields))
        }}
      >
        <label class="wide">
          Message
          <textarea name="message" rows={3} spellcheck={false} required />
        </label>
        <label>
          Key
          <input name="key" />
        </label>
        <PartitionSelect partitions={partitions} unset="automatic" />
        <label>
          Priority
          <input name="priority" type="number" placeholder="0" />
        </label>
        <label>
          Maximum deliveries
          <input name="max_deliveries" type="number" min={1} placeholder="set by the group" />
        </label>
        {rows.map((row) => (
          <HeaderFields key={row} onRemove={() => setRows(rows.filter((other) => other !== row))} />
        ))}
        <div class="toolbar">
          <button type="button" onClick={() => setRows([...rows, (rows.at(-1) ?? 0) + 1])}>
            Add header
          </button>
          <button class="main" disabled={isBusy}>
            Publish
          </button>
        </div>
      </form>
      <Failure failure={failure} />
      <div role="status">{result}</div>
    </>
  )
}

function HeaderFields({ onRemove }: { readonly onRemove: () => void }) {
  return (
    <div class="header-fields wide">
      <label>
        Header name
        <input name="header-name" required />
      </label>
      <label>
        Header value
        <input name="header-value" />
      </label>
      <button type="button" onClick={onRemove}>
        Remove
      </button>
    </div>
  )
}

function numberOf(fields: FormData, name: string): number | undefined {
  return fields.get(name) === '' ? undefined : Number(fields.get(name))
}

/** @throws ApiFailure if a name is repeated, because the request could carry only one of its values */
function headersOf(fields: FormData): Readonly<Record<string, unknown>> {
  const names = fields.getAll('header-name') as string[]
  const values = fields.getAll('header-value')
  const repeated = names.find((name, i) => names.indexOf(name) !== i)
  if (repeated !== undefined)
    throw new ApiFailure('INVALID_REQUEST', `The header ${repeated} is given twice. Remove or rename one.`)
  return Object.fromEntries(names.map((name, i) => [name, values[i]]))
}

async function publishOne(topic: string, message: object): Promise<Stored> {
  const of = { topic_name: topic }
  const { producer_id } = await request<{ readonly producer_id: number }>('POST', 'producer/register', {
    ...of,
    ephemeral: true,
  })
  try {
    return await request<Stored>('POST', 'producer/produce', { ...of, producer_id, ...message })
  } finally {
    // If deregistration fails, the producer expires.
    await request('POST', 'producer/deregister', { ...of, producer_id }).catch(() => undefined)
  }
}
