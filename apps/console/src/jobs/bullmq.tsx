// What the console knows of the queues of `sluice/bullmq`, whose stored forms are in docs/internals/versioning.md.
import { createContext } from 'preact'
import { useContext } from 'preact/hooks'
import { at, query } from '../api.js'
import { Value } from '../messages/value.js'
import { Failure } from '../parts/failure.js'
import { useMay } from '../permissions.js'
import type { Job, Looked } from '../responses.js'
import { useResponse } from '../use-response.js'
import { DEFAULT_GROUP, type JobPlace } from './job-place.js'

const SIDE_TOPIC = /^(.+)\.bullmq-(?:notes|events|logs)$/
const NOTE_EVERY_MS = 10_000

/** Whether the jobs on the page belong to a BullMQ queue. */
export const IsBullmq = createContext(false)

/** Returns the queue's topic if this topic holds the notes, events or logs of a BullMQ queue. */
export function queueOfSideTopic(topic: string): string | undefined {
  return SIDE_TOPIC.exec(topic)?.[1]
}

/** Recognises a BullMQ queue by its notes topic. It is false if the key may not read that topic. */
export function useIsBullmq({ topic, group }: JobPlace): boolean {
  const notes = `${topic}.bullmq-notes`
  const isReadable = useMay()('browseMessages', notes) && group === DEFAULT_GROUP
  const path = at('topics', notes, 'messages') + query({ max_messages: 1 })
  return useResponse<Looked>(isReadable ? path : undefined).data !== undefined
}

export function BullmqNotice() {
  return (
    <p class="nothing">
      This is a BullMQ queue. Lists and searches use each job's original data, and a job's page also shows its
      data after <code>updateData()</code>. Completed jobs that BullMQ has removed can still be listed.
    </p>
  )
}

/** Sluice delivers the highest priority first and BullMQ the lowest, so the backend stores the negated number. */
export function priorityText(priority: number, isBullmq: boolean): string {
  return isBullmq && priority < 0
    ? `BullMQ priority ${-priority} (stored as ${priority}, because Sluice runs higher numbers first)`
    : `priority ${priority}`
}

export function Priority({ priority }: { readonly priority: number }) {
  return <span>{priorityText(priority, useContext(IsBullmq))}</span>
}

const NOTES = {
  data: {
    title: 'Current data',
    found:
      'BullMQ workers receive this data, which updateData() has stored. The message below is the original.',
    unknown: 'BullMQ workers may receive other data than the message below, because of updateData().',
  },
  result: {
    title: 'Result in BullMQ',
    found: "The job could not hold this result, so it is stored in the queue's notes.",
    unknown: "BullMQ may have a result in the queue's notes.",
  },
}

/** Shows the value that BullMQ keeps for a job outside its message, if there is one. */
export function BullmqNote({ job, kind }: { readonly job: Job; readonly kind: keyof typeof NOTES }) {
  const notes = `${job.topic}.bullmq-notes`
  const key = `${kind}/${job.receipt_id ?? job.job_id}`
  const isReadable = useMay()('browseMessages', notes)
  const { data, failure } = useResponse<Looked>(
    isReadable ? at('topics', notes, 'messages') + query({ key, max_messages: 1 }) : undefined,
    NOTE_EVERY_MS,
  )
  const { title, found, unknown } = NOTES[kind]
  const note = data?.messages[0]
  const json = jsonOf(note?.message)
  // A search by key has a time limit, so it can end before the oldest note.
  const isCutShort = note === undefined && data?.partitions.some(({ start, from }) => from > start) === true
  if (json === undefined && isReadable && failure === undefined && !isCutShort) return null
  return (
    <section aria-label={title}>
      <h2>{title}</h2>
      <Failure failure={failure} />
      <p class="nothing">
        {json === undefined ? `${unknown} The console could not search all of ${notes}.` : found}
      </p>
      {json !== undefined && <Value message={{ message: json }} />}
    </section>
  )
}

/** A note's value is a JSON string that contains the JSON of the data. A tombstone has none. */
function jsonOf(value = ''): string | undefined {
  try {
    const json: unknown = JSON.parse(value)
    return typeof json === 'string' ? json : undefined
  } catch {
    return undefined
  }
}
