import type { ResponseOf } from '@sluice/contracts'
import { useRef } from 'preact/hooks'
import { request } from '../api.js'
import { Allowed } from '../permissions.js'
import { Action } from './action.js'
import { type ClientFilter, INACTIVE_PERIODS } from './client-filters.js'

interface DeleteClientsParts {
  readonly type: 'consumer' | 'producer'
  readonly filter: ClientFilter
  readonly onDeleted: () => void
}

export function DeleteClients({ type, filter: { topic, inactive_ms }, onDeleted }: DeleteClientsParts) {
  const stopping = useRef<AbortController>(null)
  const run = async (): Promise<string> => {
    const { signal } = (stopping.current = new AbortController())
    const body = { type, topic, inactive_ms: inactive_ms && Number(inactive_ms) }
    for (let total = 0; ;) {
      const { count, has_more } = await request<ResponseOf<'deleteClients'>>('POST', 'clients/delete', body)
      total += count
      if (!has_more || signal.aborted)
        return `Dead ${type}s deleted: ${total.toLocaleString('en')}.${has_more ? ' More remain.' : ''}`
    }
  }
  const question = (
    <p>
      Delete the dead {type}s of {topic === undefined ? 'all topics' : `topic ${topic}`}
      {inactive_ms && ` that have been inactive for at least ${INACTIVE_PERIODS[inactive_ms]!}`}? A program
      that has stored one of their ids must register again.
      {type === 'consumer' && ' Their positions are lost. Consumer groups are kept.'}
    </p>
  )
  return (
    <Allowed to="deleteClients">
      <Action
        label={`Delete dead ${type}s`}
        isDangerous
        question={question}
        run={() => run().finally(onDeleted)}
        onStop={() => stopping.current?.abort()}
      />
    </Allowed>
  )
}
