import { Wakeup } from '../wakeup.js'
import type { QueueEvent } from './event-writer.js'
import type { Statuses } from './statuses.js'

/** A call of `waitUntilFinished()`. BullMQ does not report its timeout, so it lasts until its job has ended. */
export interface Wait {
  /**
   * Keeps waiting after the caller has found the job unfinished.
   * @param lastEvent supplies the job's last event if none is published, as after a crash or from a native worker
   */
  watch(receiptId: string, lastEvent: (signal: AbortSignal) => Promise<QueueEvent>): void
  /** Ends the wait, which has got its outcome without an event. */
  end(): void
}

/** The waits for one of BullMQ's ids, which can belong to several jobs in turn. */
interface Awaited {
  /** The receipt id of each wait's job, or `undefined` if that job is gone. The waits that watch one job share an entry. */
  readonly jobs: Set<Promise<string | undefined>>
  readonly watched: Set<string>
  /** The last events of other jobs and of earlier runs, which are delivered after the waits. */
  readonly held: QueueEvent[]
  readonly ending: AbortController
}

interface Reader {
  readonly deliver: (event: QueueEvent) => void
  readonly fail: (error: unknown) => void
}

/** How long `add()` waits for the waits of the job that had its id before. It exceeds their wait for a lost event. */
const PREVIOUS_JOB_MS = 2000

/**
 * Keeps `waitUntilFinished()` from receiving the outcome of another job with the same id, or of a run before a retry.
 * BullMQ ends all waits for an id at its next `completed` or `failed` event. An event is published after its change, so
 * it can arrive after the id has been reused. Such an event is held back until the waits have ended.
 */
export class Waits {
  readonly #byId = new Map<string, Awaited>()
  readonly #statuses: Statuses
  readonly #reader: Reader
  readonly #ended = new Wakeup()

  constructor(statuses: Statuses, reader: Reader) {
    this.#statuses = statuses
    this.#reader = reader
  }

  /** @param job resolves to the receipt id of the job that has this id, and never rejects */
  begin(jobId: string, job: Promise<string | undefined>): Wait {
    const awaited = this.#byId.get(jobId) ?? {
      jobs: new Set(),
      watched: new Set(),
      held: [],
      ending: new AbortController(),
    }
    this.#byId.set(jobId, awaited)
    awaited.jobs.add(job)
    const end = (): void => {
      if (awaited.jobs.delete(job) && awaited.jobs.size === 0) this.#end(jobId, awaited)
    }
    const watch: Wait['watch'] = (receiptId, lastEvent) => {
      const { watched, ending } = awaited
      if (ending.signal.aborted || watched.has(receiptId)) {
        end()
        return
      }
      watched.add(receiptId)
      void this.#supply(jobId, awaited, receiptId, lastEvent(ending.signal)).finally(() => {
        watched.delete(receiptId)
        end()
      })
    }
    return { watch, end }
  }

  /** Returns whether an event would end waits that are for another job or run. It never rejects. */
  isStale(event: QueueEvent): false | Promise<boolean> {
    const jobId = endedIdOf(event)
    const awaited = jobId === undefined ? undefined : this.#byId.get(jobId)
    return awaited !== undefined && this.#isStale(event, awaited)
  }

  /** Delivers an event, or holds it back if it is stale. */
  pass(event: QueueEvent, isStale: boolean): void {
    const jobId = endedIdOf(event)
    const awaited = jobId === undefined ? undefined : this.#byId.get(jobId)
    if (awaited !== undefined && isStale) awaited.held.push(event)
    else {
      this.#reader.deliver(event)
      if (awaited !== undefined) this.#end(jobId!, awaited)
    }
  }

  /** Waits until no wait for this id belongs to an earlier job, whose event would also end the waits for this one. */
  async outlast(jobId: string, receiptId: string): Promise<void> {
    const awaited = this.#byId.get(jobId)
    if (awaited === undefined) return
    const deadline = performance.now() + PREVIOUS_JOB_MS
    if (await areAllFor(awaited, receiptId)) return
    while (!awaited.ending.signal.aborted && performance.now() < deadline)
      await this.#ended.wait(deadline - performance.now())
  }

  close(): void {
    for (const [jobId, awaited] of this.#byId) this.#end(jobId, awaited)
  }

  async #isStale(event: QueueEvent, { jobs }: Awaited): Promise<boolean> {
    const awaitedIds = await Promise.all(jobs)
    // An event names no receipt id if that is its job id, or if a worker of version 0.9.0 has published it.
    const receiptId = event['receiptId']?.toString() ?? awaitedIds.find((id) => id !== undefined)
    if (receiptId === undefined || !awaitedIds.includes(receiptId)) return true
    if (event['event'] !== 'failed') return false
    // The job may have been retried since it failed.
    const status = await this.#statuses.read(receiptId).catch(() => undefined)
    return status !== undefined && !['failed', 'unknown', 'cancelled'].includes(status.state)
  }

  /** Delivers the event that stands in for a job's own, unless a wait for a later job would receive it too. */
  async #supply(
    jobId: string,
    awaited: Awaited,
    receiptId: string,
    lastEvent: Promise<QueueEvent>,
  ): Promise<void> {
    const { signal } = awaited.ending
    try {
      const event = await lastEvent
      if (!(await areAllFor(awaited, receiptId)) || signal.aborted) return
      this.#reader.deliver(event)
      this.#end(jobId, awaited)
    } catch (error) {
      if (!signal.aborted) this.#reader.fail(error)
    }
  }

  #end(jobId: string, awaited: Awaited): void {
    if (awaited.ending.signal.aborted) return
    awaited.ending.abort()
    this.#byId.delete(jobId)
    this.#ended.wakeAll()
    // BullMQ first removes the listeners of the waits that have ended.
    if (awaited.held.length > 0) setImmediate(() => void this.#release(awaited.held))
  }

  /** Passes held events again, because further waits for their id may have begun. */
  async #release(events: readonly QueueEvent[]): Promise<void> {
    for (const event of events) this.pass(event, await this.isStale(event))
  }
}

async function areAllFor({ jobs }: Awaited, receiptId: string): Promise<boolean> {
  return (await Promise.all(jobs)).every((id) => id === receiptId || id === undefined)
}

/** Returns the id whose waits an event ends, if it is a job's last event. */
export function endedIdOf(event: QueueEvent): string | undefined {
  const name = String(event['event'])
  if (name === 'completed' || name === 'failed') return String(event['jobId'])
  return name.startsWith('failed:') ? name.slice('failed:'.length) : undefined
}
