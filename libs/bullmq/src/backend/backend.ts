import type { IQueueBackend, JobJson, StreamReadRaw } from 'bullmq'
import { Producer } from '../jobs/producer.js'
import { EventReader } from '../queue/event-reader.js'
import { Presence } from '../queue/presence.js'
import { perSecond, recordLimiter } from '../queue/rate-limit.js'
import type { QueueParts } from './setting-methods.js'
import { WorkerMethods } from './worker-methods.js'

interface BackendParts extends QueueParts {
  readonly isWorker: boolean
  readonly readsEvents: boolean
  readonly onClose: () => void
}

/** The backend of one `Queue`, `Worker` or `QueueEvents`. Each of its base classes implements one part of the interface. */
export class SluiceBackend extends WorkerMethods implements IQueueBackend {
  closing: Promise<void> | undefined
  readonly #parts: BackendParts
  readonly #producer = new Producer(this.queue)
  readonly #presence = new Presence(this.queue.notes)
  readonly #reader = new EventReader(this.queue.sluice, this.queue.events.topic)
  #opened: Promise<void> | undefined

  constructor(parts: BackendParts) {
    super(parts)
    this.#parts = parts
    if (parts.readsEvents) this.queue.readers.add(this.#reader)
  }

  waitUntilReady(): Promise<void> {
    return (this.#opened ??= this.#open().catch((error: unknown) => {
      this.#opened = undefined
      throw error
    }))
  }

  close(): Promise<void> {
    return (this.closing ??= this.#close())
  }

  disconnect(): Promise<void> {
    return this.close()
  }

  clientName(suffix = ''): string {
    return `${this.queue.topic}${suffix}`
  }

  /** Opening announces the name. `readEvents()` reports a failure, because BullMQ retries only that call. */
  setName(): Promise<void> {
    return this.waitUntilReady().catch(() => undefined)
  }

  async addJob(job: JobJson): Promise<string> {
    return (await this.#producer.add([job]))[0]!
  }

  addJobs(entries: { job: JobJson }[], onAdded?: (index: number, id: string) => void): Promise<string[]> {
    return this.#producer.add(
      entries.map(({ job }) => job),
      onAdded,
    )
  }

  async publishEvent(fields: Record<string, string | number>): Promise<string> {
    await this.queue.ready()
    return `${await this.queue.events.topic.append(undefined, JSON.stringify([fields]))}-1`
  }

  async readEvents(_lastId: string, timeoutMs: number): Promise<StreamReadRaw> {
    await this.waitUntilReady()
    return [[this.toKey('events'), await this.#reader.read(timeoutMs > 0 ? timeoutMs : Infinity)]]
  }

  async #open(): Promise<void> {
    const { name, limiter, lastEventId } = this.options

    await this.queue.ready()
    if (this.#parts.readsEvents) await Promise.all([this.#reader.open(lastEventId), this.#announce(':qe')])
    if (this.#parts.isWorker)
      await Promise.all([
        recordLimiter(this.queue, limiter ? perSecond(limiter) : 0),
        this.#announce(name === undefined ? '' : `:w:${name}`),
      ])
    this.emit('ready')
  }

  async #announce(suffix: string): Promise<void> {
    if (this.closing === undefined) await this.#presence.announce(this.clientName(suffix))
  }

  async #close(): Promise<void> {
    this.queue.readers.delete(this.#reader)
    await Promise.all([
      this.source.close(),
      this.#reader.close(),
      this.#producer.flush(),
      this.#presence.withdraw(),
    ])
    await this.queue.events.flush()
    this.#parts.onClose()
    this.emit('close')
  }
}
