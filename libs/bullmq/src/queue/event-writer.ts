import { isTooLarge } from '../errors.js'
import { placeholderOf, shortened } from '../rules/job-values.js'
import { DAY_MS, type Owner, SideTopic } from './side-topic.js'

export type QueueEvent = Readonly<Record<string, string | number | undefined>>

/** The interval between batches under sustained load, and how many batches may be sent sooner after a quiet period. */
const PACE = { intervalMs: 10, burstCount: 10 }
/**
 * After a batch with over `eventCount` events, each batch that begins within `forMs` waits for `lingerMs`, so that
 * events compete less with acks.
 */
const BUSY = { eventCount: 50, forMs: 1000, lingerMs: 100 }
const BATCH_CHARACTERS = 100_000
const SHORTENED_CHARACTERS = 4000

/**
 * Publishes events after the changes that they report. Each message is an array of events. An event is sent in the same turn
 * of the event loop, unless recent batches have exceeded the pace: a replication round for each event would slow the jobs down.
 */
export class EventWriter {
  readonly topic: SideTopic
  readonly #sending = new Set<Promise<void>>()
  #batch: string[] = []
  #characters = 0
  #timer: NodeJS.Timeout | undefined
  #immediate: NodeJS.Immediate | undefined
  #isFailing = false
  /** The time by which the batches so far would have been sent at the pace, in monotonic milliseconds. */
  #pacedUntil = 0
  /** The time until which a new batch lingers because the previous one was large, in monotonic milliseconds. */
  #busyUntil = 0
  /** The time until which a new batch lingers because a worker has a backlog, in monotonic milliseconds. */
  #backloggedUntil = 0

  constructor(owner: Owner) {
    const settings = { retentionMs: DAY_MS, retentionBytes: 16 * 1024 * 1024 }
    this.topic = new SideTopic(owner, 'events', settings)
  }

  add(event: string, fields: QueueEvent = {}): void {
    const json = JSON.stringify({ event, ...fields })
    if (this.#characters + json.length > BATCH_CHARACTERS) this.#sendBatch()
    this.#characters += json.length
    if (this.#batch.push(json) > 1) return
    const now = performance.now()
    const pacedMs = this.#pacedUntil - PACE.burstCount * PACE.intervalMs - now
    const waitMs =
      now < this.#busyUntil ? BUSY.lingerMs : now < this.#backloggedUntil ? PACE.intervalMs : pacedMs
    if (waitMs > 0) this.#timer = setTimeout(() => this.#sendPaced(), Math.ceil(waitMs))
    else this.#immediate = setImmediate(() => this.#sendPaced())
  }

  /** Lets the next batches linger, because more events will follow soon. */
  expectMore(): void {
    this.#backloggedUntil = performance.now() + BUSY.forMs
  }

  /** Sends the current batch in this turn of the event loop, regardless of the pace. */
  hurry(): void {
    if (this.#batch.length > 0) this.#immediate ??= setImmediate(() => this.#sendBatch())
  }

  /** Resolves when every event has been published. It never rejects, because the changes that the events report have succeeded. */
  async flush(): Promise<void> {
    this.#sendBatch()
    await Promise.all(this.#sending)
  }

  #sendPaced(): void {
    this.#pacedUntil = Math.max(this.#pacedUntil, performance.now()) + PACE.intervalMs
    this.#sendBatch()
  }

  #sendBatch(): void {
    const batch = this.#batch
    if (batch.length === 0) return
    clearTimeout(this.#timer)
    clearImmediate(this.#immediate)
    this.#timer = this.#immediate = undefined
    this.#batch = []
    this.#characters = 0
    this.#busyUntil = batch.length > BUSY.eventCount ? performance.now() + BUSY.forMs : 0
    const sent = this.#send(batch).finally(() => this.#sending.delete(sent))
    this.#sending.add(sent)
  }

  async #send(batch: readonly string[]): Promise<void> {
    try {
      await this.#append(batch)
      this.#isFailing = false
    } catch (error) {
      if (!this.#isFailing) console.error(`Sluice: events for ${this.topic.name} were lost:`, error)
      this.#isFailing = true
    }
  }

  /**
   * Publishes a batch. If the batch is too large for a message, each event is published alone. An event that is still
   * too large is replaced by `substitutesOf()`.
   */
  async #append(batch: readonly string[]): Promise<void> {
    try {
      await this.topic.append(undefined, `[${batch.join()}]`)
    } catch (error) {
      if (!isTooLarge(error)) throw error
      if (batch.length > 1) for (const json of batch) await this.#append([json])
      else {
        const substitutes = substitutesOf(JSON.parse(batch[0]!) as QueueEvent)
        await this.topic.append(undefined, JSON.stringify(substitutes))
      }
    }
  }
}

/** Returns an event that rejects a job's `waitUntilFinished()`, but does not reach the queue's `failed` listeners. */
export function rejectionOf(jobId: string, failedReason: string): QueueEvent {
  return { event: `failed:${jobId}`, failedReason }
}

/** Returns the events that replace one which is too large for a message. */
function substitutesOf(event: QueueEvent): QueueEvent[] {
  const jobId = String(event['jobId'])
  const tooLarge = (field: string): string =>
    `is too large for an event. Its JSON has ${Buffer.byteLength(String(event[field]))} bytes. Store it elsewhere, and pass a reference.`
  if (event['event'] === 'completed') {
    const error = `Job ${jobId} completed, but its result ${tooLarge('returnvalue')}`
    // The event that rejects `waitUntilFinished()` comes first, so that no wait resolves with the placeholder result.
    return [
      { ...rejectionOf(jobId, error), receiptId: event['receiptId'] },
      { ...event, returnvalue: placeholderOf('INVALID_RESULT', error) },
    ]
  }
  if (event['event'] === 'progress') {
    const data = placeholderOf('INVALID_PROGRESS', `The progress of job ${jobId} ${tooLarge('data')}`)
    return [{ ...event, data }]
  }
  const fields = Object.entries(event).map(([name, value]) => [
    name,
    shortened(String(value), SHORTENED_CHARACTERS),
  ])
  return [Object.fromEntries(fields) as QueueEvent]
}
