import { once } from 'node:events'
import type { Closers } from '@sluice/foundation'
import { type QueueBaseOptions, QueueEvents, QueueEventsProducer } from 'bullmq'
import type { QueueEvent } from './protocol.js'

/** The recorded events, each with the field that is its `detail`. */
const DETAILS = {
  added: 'name',
  duplicated: undefined,
  deduplicated: 'deduplicationId',
  waiting: undefined,
  delayed: undefined,
  active: undefined,
  progress: 'data',
  completed: 'returnvalue',
  failed: 'failedReason',
  'retries-exhausted': 'attemptsMade',
  removed: 'prev',
  cleaned: 'count',
  paused: undefined,
  resumed: undefined,
} as const

const MARKER = 'marker'

/** Records what `QueueEvents` emits for a queue, from the queue's first event on. */
export class EventLog {
  readonly #listener: QueueEvents
  readonly #producer: QueueEventsProducer
  readonly #events: QueueEvent[] = []

  constructor(queue: string, options: QueueBaseOptions, closers: Closers, onError: (error: Error) => void) {
    this.#listener = new QueueEvents(queue, { ...options, lastEventId: '0' }).on('error', onError)
    this.#producer = new QueueEventsProducer(queue, options)
    closers.add('events', () => Promise.all([this.#listener.close(), this.#producer.close()]))
    for (const [event, field] of Object.entries(DETAILS))
      this.#listener.on(event as 'added', (fields: Readonly<Record<string, unknown>>) => {
        const jobId = fields['jobId'] as string | undefined
        this.#events.push({ event, ...(jobId !== undefined && { jobId }), detail: field && fields[field] })
      })
  }

  /** Returns the events since the previous call. It publishes a marker and waits for it, so every stored event is included. */
  async take(): Promise<QueueEvent[]> {
    await Promise.all([once(this.#listener, MARKER), this.#producer.publishEvent({ eventName: MARKER }, 1e6)])
    return this.#events.splice(0)
  }
}
