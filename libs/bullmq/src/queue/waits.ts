import type { QueueEvent } from './event-writer.js'
import { SeenJobs } from './seen-jobs.js'

/** The job that a wait is for. One of BullMQ's ids can belong to several jobs in turn, and `retry()` runs a job again. */
export interface Run {
  readonly receiptId: string
  /** How often `retry()` had been called for the job. */
  readonly retries: number
}

/** A call of `waitUntilFinished()`. BullMQ does not report its timeout, so it lasts until its job has ended. */
export class Wait {
  /** Resolves to the job's last event, or to `undefined` if the wait ends without one. */
  readonly event: Promise<QueueEvent | undefined>
  readonly #ending = new AbortController()
  #resolve!: (event?: QueueEvent) => void
  /** It is undefined until the job has been found. */
  run: Run | undefined
  /** The job's outcome, once this wait watches the job. Later waits for the same run share it. */
  outcome: Promise<QueueEvent | undefined> | undefined

  constructor() {
    this.event = new Promise((resolve) => (this.#resolve = resolve))
  }

  get signal(): AbortSignal {
    return this.#ending.signal
  }

  finish(event?: QueueEvent): void {
    this.#resolve(event)
    this.#ending.abort()
  }
}

/** The waits for one id, and the last events for that id which have not been delivered yet, in their order. */
interface Awaited {
  readonly waits: Set<Wait>
  readonly held: { readonly event: QueueEvent; readonly deliver: () => void }[]
}

const JUST_ADDED_MS = 10
/** The most events that are held back for one id. Beyond it, the oldest is lost. */
const HELD_MAX = 10_000

/**
 * Gives each `waitUntilFinished()` of this process the last event of its own job. BullMQ ends all waits for an id at its
 * next `completed` or `failed` event. An event is published after its change, so it can arrive after the id has been
 * reused, or the job retried. Such an event ends only its own waits, and BullMQ receives it when the others have ended.
 */
export class Waits {
  readonly #byId = new Map<string, Awaited>()
  /** The receipt ids of the jobs that were added within `JUST_ADDED_MS` of `#addedSince`, until their last events arrive. */
  readonly #added = new Map<string, string>()
  #addedSince = -Infinity
  readonly seen = new SeenJobs()

  noteAdd(jobId: string, receiptId: string): void {
    if (!this.#isRecent) {
      this.#added.clear()
      this.#addedSince = performance.now()
    }
    this.#added.set(jobId, receiptId)
  }

  /** Begins a wait. It already has its `run` if this process has just added the job. */
  begin(jobId: string): Wait {
    const wait = new Wait()
    const receiptId = this.#isRecent ? this.#added.get(jobId) : undefined
    if (receiptId !== undefined) wait.run = { receiptId, retries: 0 }
    if (!this.#byId.has(jobId)) this.#byId.set(jobId, { waits: new Set(), held: [] })
    this.#byId.get(jobId)!.waits.add(wait)
    return wait
  }

  /**
   * Records the job that a wait has found. If an earlier wait watches the same run, it takes this wait's place, and its
   * outcome is returned.
   */
  found(jobId: string, wait: Wait, run: Run): Wait['outcome'] {
    this.move(jobId, wait, run)
    const waits = this.#byId.get(jobId)?.waits ?? new Set()
    const earlier = [...waits].find(
      (one) =>
        one.outcome !== undefined && one.run?.receiptId === run.receiptId && one.run.retries === run.retries,
    )
    if (earlier !== undefined) waits.delete(wait)
    return earlier?.outcome
  }

  /** Sets the run whose last event ends a wait. */
  move(jobId: string, wait: Wait, run: Run): void {
    wait.run = run
    this.#pass(jobId)
  }

  end(jobId: string, wait: Wait): void {
    wait.finish()
    this.#byId.get(jobId)?.waits.delete(wait)
    this.#pass(jobId)
  }

  endAll(): void {
    for (const [jobId, { waits }] of this.#byId) for (const wait of waits) this.end(jobId, wait)
  }

  /** Calls `deliver` for an event that a `QueueEvents` has read: at once, unless it would end a wait for another run. */
  report(event: QueueEvent, deliver: () => void): void {
    const jobId = endedIdOf(event)
    const awaited = jobId === undefined ? undefined : this.#byId.get(jobId)
    if (jobId !== undefined) {
      this.#added.delete(jobId)
      this.seen.forget(jobId)
    }
    if (awaited === undefined) deliver()
    else {
      if (awaited.held.push({ event, deliver }) > HELD_MAX) awaited.held.shift()
      this.#pass(jobId!)
    }
  }

  get #isRecent(): boolean {
    return performance.now() - this.#addedSince <= JUST_ADDED_MS
  }

  /** Ends the waits that have a held event, and delivers the events if no other wait is left. */
  #pass(jobId: string): void {
    const awaited = this.#byId.get(jobId)
    if (awaited === undefined) return
    const { waits, held } = awaited
    const ended: [Wait, QueueEvent][] = []
    for (const wait of held.length > 0 ? waits : []) {
      const own = held.find(({ event }) => isEndOf(wait.run, event))
      if (own !== undefined && waits.delete(wait)) ended.push([wait, own.event])
    }
    const finishWaits = (): void => {
      for (const [wait, event] of ended) wait.finish(event)
    }
    if (waits.size === 0) this.#byId.delete(jobId)
    if (waits.size === 0 && held.length === 1 && ended.length > 0) {
      // Every wait is for this event, so BullMQ receives it first, and the listeners run before the waits end.
      held[0]!.deliver()
      setImmediate(finishWaits)
      return
    }
    finishWaits()
    // BullMQ must have removed the listeners of these waits. By then, further waits can have begun.
    if (waits.size === 0 && held.length > 0)
      setImmediate(() => {
        for (const { event, deliver } of held) this.report(event, deliver)
      })
  }
}

/**
 * Returns whether an event ends a run. An event has no receipt id if that is its job id, and only a failure has
 * `retries`.
 */
function isEndOf(run: Run | undefined, event: QueueEvent): boolean {
  if (run === undefined) return false
  const { receiptId = run.receiptId, retries = run.retries } = event
  return receiptId === run.receiptId && Number(retries) >= run.retries
}

/** Removes the fields with which a last event names its run. A custom event keeps fields with those names. */
export function withoutRun(event: QueueEvent): QueueEvent {
  const { receiptId: _receiptId, retries: _retries, ...others } = event
  return endedIdOf(event) === undefined ? event : others
}

/** Returns the id whose waits an event ends, if it is a job's last event. */
function endedIdOf(event: QueueEvent): string | undefined {
  const name = String(event['event'])
  if (name === 'completed' || name === 'failed') return String(event['jobId'])
  return name.startsWith('failed:') ? name.slice('failed:'.length) : undefined
}
