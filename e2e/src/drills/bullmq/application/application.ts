import { Closers, invariant } from '@sluice/foundation'
import { type Job, Queue, type QueueBaseOptions } from 'bullmq'
import { connect, meterReceivedBytes } from './connection.js'
import { EventLog } from './event-log.js'
import {
  type NewJob,
  type Notification,
  type Page,
  PRIORITIES,
  type QueueEvent,
  type Script,
  type Server,
  type State,
  STATES,
  type WorkerSettings,
} from './protocol.js'
import { ScriptedWorker } from './scripted-worker.js'

/** Keeps Redis from trimming events that the listener has not read. */
const EVENTS_MAX = 1_000_000

export type JobCall =
  | readonly [method: 'remove' | 'promote' | 'retry']
  | readonly [method: 'changeDelay', delayMs: number]
  | readonly [method: 'updateData', data: Script]

export type QueueCall =
  | readonly [method: 'pause' | 'resume' | 'retryJobs']
  | readonly [method: 'drain', includesDelayed: boolean]

export type CleanedType = 'wait' | 'prioritized' | 'delayed' | 'completed' | 'failed'

/** The BullMQ calls that one process makes for the test. Their code is the same on Redis and on Sluice. */
export class Application {
  readonly receivedBytes = meterReceivedBytes()
  readonly #server: Server
  readonly #notify: (notification: Notification) => Promise<void>
  readonly #onError = ({ message }: Error): void => void this.#notify({ kind: 'error', message })
  #closers = new Closers()
  #opened: { readonly queue: Queue<Script>; readonly options: QueueBaseOptions } | undefined
  #worker: ScriptedWorker | undefined
  #events: EventLog | undefined

  constructor(server: Server, notify: (notification: Notification) => Promise<void>) {
    this.#server = server
    this.#notify = notify
  }

  /** Closes everything, and opens a queue as a new process would. */
  async open(name: string): Promise<void> {
    await this.close()
    const options = await connect(this.#server, this.#closers)
    const queue = new Queue<Script>(name, { ...options, streams: { events: { maxLen: EVENTS_MAX } } })
    queue.on('error', this.#onError)
    this.#closers.add('queue', () => queue.close())
    this.#opened = { queue, options }
    await queue.waitUntilReady()
  }

  /** Closes everything, which also stores the events that the backend has buffered. */
  async close(): Promise<void> {
    await this.stopWorker()
    await this.#closers.closeAll()
    this.#closers = new Closers()
    this.#opened = this.#events = undefined
  }

  /** Calls `add()` for one job, and `addBulk()` for several. Returns their ids. */
  async add(jobs: readonly NewJob[]): Promise<string[]> {
    const { name, data, opts } = jobs[0]!
    const added =
      jobs.length === 1 ? [await this.#queue.add(name, data, opts)] : await this.#queue.addBulk([...jobs])
    return added.map(({ id }) => id!)
  }

  remove(id: string): Promise<number> {
    return this.#queue.remove(id)
  }

  async callJob(id: string, [method, ...args]: JobCall): Promise<unknown> {
    const job = await this.#queue.getJob(id)
    return job === undefined ? 'no such job' : Reflect.apply(job[method], job, args)
  }

  callQueue([method, ...args]: QueueCall): Promise<unknown> {
    return Reflect.apply(this.#queue[method], this.#queue, args) as Promise<unknown>
  }

  /** @param cutoff the time of the newest job to remove, in milliseconds since the epoch */
  clean(cutoff: number, limit: number, type: CleanedType): Promise<string[]> {
    return this.#queue.clean(Date.now() - cutoff, limit, type)
  }

  obliterate(force: boolean): Promise<void> {
    return this.#queue.obliterate({ force })
  }

  async counts(): Promise<Record<State, number>> {
    return (await this.#queue.getJobCounts(...STATES)) as Record<State, number>
  }

  countsPerPriority(): Promise<Record<string, number>> {
    return this.#queue.getCountsPerPriority([0, ...PRIORITIES])
  }

  isPaused(): Promise<boolean> {
    return this.#queue.isPaused()
  }

  /** Returns the names of a page's jobs. */
  async page({ state, start, end, isAscending }: Page): Promise<(string | undefined)[]> {
    const jobs: (Job | undefined)[] = await this.#queue.getJobs([state], start, end, isAscending)
    return jobs.map((job) => job?.name)
  }

  /** Returns the ids of all jobs in a state. */
  ids(state: State): Promise<string[]> {
    return this.#queue.getRanges([state], 0, -1)
  }

  /** Returns the fields of a job that depend neither on its id nor on the time. */
  async describe(id: string): Promise<object | undefined> {
    const job = await this.#queue.getJob(id)
    if (job === undefined) return undefined
    const { name, data, opts, priority, progress, attemptsMade, attemptsStarted, failedReason } = job
    return {
      name,
      state: await job.getState(),
      data,
      opts,
      priority,
      progress,
      attemptsMade,
      attemptsStarted,
      failedReason,
      returnvalue: job.returnvalue as unknown,
      stackTraceCount: job.stacktrace?.length,
      hasFinishedOn: job.finishedOn !== undefined,
    }
  }

  /** @param isHolding keeps each job active until the worker stops */
  async startWorker(settings: WorkerSettings, isHolding = false): Promise<void> {
    invariant(this.#worker === undefined, 'a process has one worker')
    const options = { ...this.#open.options, ...settings, isHolding }
    this.#worker = new ScriptedWorker(this.#queue.name, options, this.#notify)
    await this.#worker.ready()
  }

  async stopWorker(ignoresErrors = false): Promise<void> {
    const worker = this.#worker
    this.#worker = undefined
    await worker?.stop(ignoresErrors)
  }

  /** Returns the queue's events since the previous call. The first call starts to listen. */
  takeEvents(): Promise<QueueEvent[]> {
    this.#events ??= new EventLog(this.#queue.name, this.#open.options, this.#closers, this.#onError)
    return this.#events.take()
  }

  get #open(): { readonly queue: Queue<Script>; readonly options: QueueBaseOptions } {
    invariant(this.#opened !== undefined, 'a queue is open')
    return this.#opened
  }

  get #queue(): Queue<Script> {
    return this.#open.queue
  }
}
