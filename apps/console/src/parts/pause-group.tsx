import { request } from '../api.js'
import { useMay } from '../permissions.js'
import type { GroupTopic } from '../responses.js'
import { Action } from './action.js'

interface PauseGroupParts {
  readonly topic: Pick<GroupTopic, 'topic' | 'consumer_id' | 'paused' | 'replaced_by'>
  readonly onDone: () => void
}

/** Offers to pause or resume a group in one topic, if the user's key allows that. */
export function PauseGroup({ topic, onDone }: PauseGroupParts) {
  const { paused, consumer_id, topic: name, replaced_by: successors } = topic
  if (!useMay()(paused ? 'resumeConsumer' : 'pauseConsumer', name)) return null
  return (
    <Action
      label={paused ? 'Resume' : 'Pause'}
      question={
        <p>
          {paused
            ? `Resume delivery from ${name} to this group?`
            : `Pause this group? It receives no messages from ${name} until you resume it.`}
          {successors !== undefined &&
            (successors.length === 0
              ? ' That cancels its replacement, which is in progress.'
              : ` That undoes its replacement by ${successors.join(', ')}, so jobs will run twice.`)}
        </p>
      }
      run={async () => {
        const path = `consumer/${paused ? 'resume' : 'pause'}`
        const { message } = await request<{ readonly message: string }>('POST', path, {
          consumer_id,
          topic_name: name,
          ...(paused && (successors === undefined ? { keep_replacement: true } : { force: true })),
        })
        onDone()
        return message
      }}
    />
  )
}
