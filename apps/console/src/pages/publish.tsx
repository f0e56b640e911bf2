import { useState } from 'preact/hooks'
import { ApiFailure, request } from '../api.js'
import { Failure } from '../parts/failure.js'

interface Stored {
  readonly partition: string
  readonly offset: number
}

/** A form that publishes one message through a temporary producer. */
export function Publish({
  topic,
  partitions,
}: {
  readonly topic: string
  readonly partitions: readonly string[]
}) {
  const [failure, setFailure] = useState<ApiFailure>()
  const [told, setTold] = useState('')
  const publish = async (form: HTMLFormElement): Promise<void> => {
    const fields = new FormData(form)
    setFailure(undefined)
    setTold('')
    try {
      const { partition, offset } = await publishOne(topic, {
        message: fields.get('message'),
        key: fields.get('key') === '' ? null : fields.get('key'),
        partition: fields.get('partition') === '' ? null : fields.get('partition'),
      })
      setTold(`Published to ${partition} at offset ${offset}.`)
    } catch (error) {
      if (!(error instanceof ApiFailure)) throw error
      setFailure(error)
    }
  }
  return (
    <section>
      <h2>Publish</h2>
      <form
        class="fields"
        onSubmit={(event) => {
          event.preventDefault()
          void publish(event.currentTarget)
        }}
      >
        <label class="wide">
          Message
          <textarea name="message" rows={3} required />
        </label>
        <label>
          Key
          <input name="key" />
        </label>
        <label>
          Partition
          <select name="partition">
            <option value="">automatic</option>
            {partitions.map((partition) => (
              <option key={partition}>{partition}</option>
            ))}
          </select>
        </label>
        <button class="main">Publish</button>
      </form>
      <Failure failure={failure} />
      <p role="status">{told}</p>
    </section>
  )
}

async function publishOne(topic: string, message: object): Promise<Stored> {
  const of = { topic_name: topic }
  const { producer_id } = await request<{ readonly producer_id: number }>('POST', 'producer/register', of)
  try {
    return await request<Stored>('POST', 'producer/produce', { ...of, producer_id, ...message })
  } finally {
    // If deregistration fails, the only cost is one more dead producer in the health table.
    await request('POST', 'producer/deregister', { ...of, producer_id }).catch(() => undefined)
  }
}
