import { EventEmitter } from 'node:events'
import type { IQueueBackend, JobJson, QueueEventsOptions, StreamReadRaw, WorkerOptions } from 'bullmq'
import { noFlows, unsupported } from '../errors.js'
import { Producer } from '../jobs/producer.js'
import { warnIfSpaced } from '../option-warnings.js'
import { EventReader } from '../queue/event-reader.js'
import { Presence } from '../queue/presence.js'
import type { QueuePart } from '../queue/queue-setup.js'
import { perSecond, recordLimiter } from '../queue/rate-limit.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { JobEdits } from './job-edits.js'
import { JobQueries } from './job-queries.js'
import { JobSchedulers } from './job-schedulers.js'
import { methodsOf } from './methods.js'
import { Processing } from './processing.js'
import { QueueSettings } from './queue-settings.js'

interface BackendParts {
  readonly queue: SharedQueue
  readonly name: string
  readonly options: WorkerOptions & QueueEventsOptions
  readonly isWorker: boolean
  readonly readsEvents: boolean
  readonly onClose: () => void
}

/** Returns the backend of one `Queue`, `Worker` or `QueueEvents`, which consists of a core and the methods of five parts. */
export function createBackend(parts: BackendParts): IQueueBackend {
  const { queue, options } = parts
  const core = new BackendCore(parts)
  const settings = new QueueSettings(queue)
  // Wraps a part's methods, so that a call which finds a topic or the group missing repairs the queue and is retried
  // once. It is not retried if the failed request may have taken effect.
  const recovering = <Part extends object>(part: Part): Pick<Part, keyof Part> =>
    methodsOf(
      part,
      (method) =>
        (...args) =>
          queue.verifier.recovering(() => method(...args)),
    )
  return Object.assign(core, {
    ...methodsOf(core.processing),
    ...recovering(new JobQueries(queue, (id) => core.toKey(id))),
    ...recovering(new JobEdits(queue, settings)),
    ...recovering(settings),
    ...recovering(new JobSchedulers(queue, options)),
  })
}

/** Opens and closes a backend, and passes on the calls that add jobs and read events. */
class BackendCore extends EventEmitter {
  readonly qualifiedName: string
  readonly keys = {}
  readonly minimumBlockTimeout = 0.001
  closing: Promise<void> | undefined
  readonly #parts: BackendParts
  readonly #queue: SharedQueue
  readonly #producer: Producer
  readonly processing: Processing
  readonly #presence: Presence
  readonly #reader: EventReader
  #opened: Promise<void> | undefined

  constructor(parts: BackendParts) {
    super()
    const { queue, name, options } = parts
    this.qualifiedName = `${options.prefix ?? 'bull'}:${name}`
    this.#parts = parts
    this.#queue = queue
    this.#producer = new Producer(queue)
    this.processing = new Processing(queue, options, {
      ready: () => this.waitUntilReady(),
      onError: (error) => this.emit('error', error),
    })
    this.#presence = new Presence(queue.notes)
    this.#reader = new EventReader(queue, queue.events.topic, queue.waits)
    if (parts.isWorker && options.limiter) warnIfSpaced(queue.topic, options.limiter)
    if (parts.isWorker) queue.setup.workers.add(this)
    if (parts.readsEvents) queue.readers.add(this.#reader)
    if (parts.readsEvents || parts.isWorker) queue.watchers.add(this.#rejoin)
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

  toKey(type: string): string {
    return `${this.qualifiedName}:${type}`
  }

  clientName(suffix = ''): string {
    return `${this.#queue.topic}${suffix}`
  }

  /**
   * Opens the backend, which announces the client's name. A failure is left to `readEvents()`, because BullMQ retries only
   * that call.
   */
  setName(): Promise<void> {
    return this.waitUntilReady().catch(() => undefined)
  }

  // Adding jobs

  async addJob(job: JobJson): Promise<string> {
    return (await this.#producer.add([job]))[0]!
  }

  addJobs(entries: { job: JobJson }[], onAdded?: (index: number, id: string) => void): Promise<string[]> {
    return this.#producer.add(
      entries.map(({ job }) => job),
      onAdded,
    )
  }

  // Events

  async publishEvent(fields: Record<string, string | number>): Promise<string> {
    await this.#queue.ready()
    return `${await this.#queue.events.topic.append(undefined, JSON.stringify([fields]))}-1`
  }

  async readEvents(_lastId: string, timeoutMs: number): Promise<StreamReadRaw> {
    await this.waitUntilReady()
    return [[this.toKey('events'), await this.#reader.read(timeoutMs > 0 ? timeoutMs : Infinity)]]
  }

  // Features that Sluice lacks. No job has children, so a read of them finds none.

  forQueue(): never {
    throw noFlows('FlowProducer')
  }

  parseNodeKey(): never {
    throw noFlows('getFlow()')
  }

  addFlow(): Promise<never> {
    return Promise.reject(noFlows('FlowProducer'))
  }

  moveToWaitingChildren(): Promise<never> {
    return Promise.reject(noFlows('moveToWaitingChildren()'))
  }

  removeUnprocessedChildren(): Promise<never> {
    return Promise.reject(noFlows('removeUnprocessedChildren()'))
  }

  removeChildDependency(): Promise<never> {
    return Promise.reject(noFlows('removeChildDependency()'))
  }

  paginate(): Promise<never> {
    return Promise.reject(noFlows('getDependencies()'))
  }

  getDependencies(): Promise<never> {
    return Promise.reject(noFlows('getDependencies()'))
  }

  getDependencyCounts(_id: string, types: string[]): Promise<number[]> {
    return Promise.resolve(types.map(() => 0))
  }

  getProcessedChildrenValues(): Promise<Record<string, string>> {
    return Promise.resolve({})
  }

  getIgnoredChildrenFailures(): Promise<Record<string, string>> {
    return Promise.resolve({})
  }

  changePriority(): Promise<never> {
    return Promise.reject(
      unsupported('changePriority()', 'Remove the job, and add it with the new priority.'),
    )
  }

  removeDeduplicationKey(): Promise<never> {
    return Promise.reject(
      unsupported('removeDeduplicationKey()', 'Remove the job, which frees its deduplication id.'),
    )
  }

  deleteDeduplicationKey(): Promise<never> {
    return this.removeDeduplicationKey()
  }

  trimEvents(): Promise<never> {
    return Promise.reject(
      unsupported('trimEvents()', 'Change the retention of the topic whose name ends in ".bullmq-events".'),
    )
  }

  /** Returns BullMQ's result for a queue without metrics, because workers reject the option `metrics`. */
  getMetrics(): Promise<[string[], string[], number]> {
    return Promise.resolve([[], [], 0])
  }

  /** Returns false, because no queue has a global concurrency. */
  isMaxed(): Promise<boolean> {
    return Promise.resolve(false)
  }

  /** Returns the number of leftover Redis keys that were removed, which is always 0. */
  removeOrphanedJobs(): Promise<number> {
    return Promise.resolve(0)
  }

  removeDeprecatedPriorityKey(): Promise<number> {
    return Promise.resolve(0)
  }

  // Opening and closing

  async #open(): Promise<void> {
    const { options, readsEvents } = this.#parts
    await this.#queue.ready()
    await this.#queue.verifier.recovering(() =>
      Promise.all([readsEvents && this.#reader.open(options.lastEventId), this.#join()]),
    )
    this.emit('ready')
  }

  /**
   * Announces a worker or an event reader in the notes. A worker also records its `limiter`, and runs the store's
   * maintenance.
   */
  async #join(): Promise<void> {
    const { name, limiter } = this.#parts.options
    if (this.#parts.readsEvents) await this.#announce(':qe')
    if (this.#parts.isWorker)
      await Promise.all([
        recordLimiter(this.#queue, limiter ? perSecond(limiter) : 0),
        this.#queue.store.maintain(),
        this.#announce(name === undefined ? '' : `:w:${name}`),
      ])
  }

  /**
   * Restarts this backend's worker or event reader after these parts of the queue were created again or restored, and
   * stores the backend's notes again.
   */
  readonly #rejoin = (parts: readonly QueuePart[]): void => {
    if (this.#opened === undefined) return
    if (parts.includes('jobs')) this.processing.source.restart()
    if (parts.includes('events')) this.#reader.restart()
    this.#join().catch((error: unknown) => {
      if (this.closing === undefined) this.emit('error', error)
    })
  }

  async #announce(suffix: string): Promise<void> {
    if (this.closing === undefined) await this.#presence.announce(this.clientName(suffix))
  }

  async #close(): Promise<void> {
    this.#queue.readers.delete(this.#reader)
    if (this.#queue.readers.size === 0) this.#queue.waits.endAll()
    this.#queue.setup.workers.delete(this)
    this.#queue.watchers.delete(this.#rejoin)
    await Promise.all([
      this.processing.source.close(),
      this.#reader.close(),
      this.#producer.flush(),
      this.#presence.withdraw(),
    ])
    await this.#queue.events.flush()
    this.#parts.onClose()
    this.emit('close')
  }
}
