import { setTimeout } from 'node:timers/promises'
import { unreachable } from '@sluice/foundation'
import { type ApplicationProcess, RejectedCallError } from '../application-process.js'
import { type State, STATES, type WorkerSettings } from '../application/protocol.js'
import type { Deployment } from '../deployment.js'
import { JobIds } from './job-ids.js'
import type { Step } from './step.js'

/** Separates the timestamps of consecutive steps. */
const STEP_GAP_MS = 3

/** What the application sees in a step, with names in place of generated ids. */
export interface Observation {
  readonly result?: unknown
  readonly thrown?: string
  /** The attempts that have started, in their order. */
  readonly attempts?: readonly string[]
  /** The names in the whole list of each state, in ascending order. */
  readonly lists?: Readonly<Record<string, readonly unknown[]>>
  /** How often each event was emitted. */
  readonly events?: Readonly<Record<string, number>>
  /** The `error` events of queues and workers. */
  readonly errors?: readonly string[]
}

/** Performs the steps of one sequence on one deployment. */
export class Performer {
  readonly #deployment: Deployment
  readonly #settings: WorkerSettings
  readonly #ids = new JobIds()
  readonly #events: Record<string, number> = {}
  #held: 'nothing' | 'job' | 'obliterated job' = 'nothing'
  #lastWaitAt = 0

  constructor(deployment: Deployment, settings: WorkerSettings) {
    this.#deployment = deployment
    this.#settings = settings
  }

  async perform(step: Step, caller: ApplicationProcess): Promise<Observation> {
    await setTimeout(STEP_GAP_MS)
    const observation = await this.#perform(step, caller).catch((error: unknown) => {
      if (!(error instanceof RejectedCallError)) throw error
      return { thrown: this.#ids.withNames(error.message) }
    })
    return { ...observation, errors: this.#deployment.errors.splice(0) }
  }

  async #perform(step: Step, caller: ApplicationProcess): Promise<Observation> {
    const ids = this.#ids
    switch (step.kind) {
      case 'add': {
        const added = await caller.call('add', step.jobs)
        for (const [index, id] of added.entries()) ids.record(step.jobs[index]!, id)
        return { result: added.map((id) => ids.nameOf(id)) }
      }
      case 'remove':
        return { result: await caller.call('remove', ids.idOf(step.job)) }
      case 'job':
        return { result: await caller.call('callJob', ids.idOf(step.job), step.call) }
      case 'queue':
        return { result: await caller.call('callQueue', step.call) }
      case 'clean': {
        const now = Date.now()
        const cutoff = { now, 'the last wait': this.#lastWaitAt, 'an hour ago': now - 3_600_000 }[step.before]
        const removed = await caller.call('clean', cutoff, step.limit, step.type)
        return { result: removed.map((id) => ids.nameOf(id)).sort() }
      }
      case 'obliterate':
        return this.#obliterate(step.force, caller)
      case 'work':
        return this.#work(step.concurrency)
      case 'hold':
        return this.#hold()
      case 'release':
        await this.#deployment.workers[1]!.call('stopWorker', this.#held === 'obliterated job')
        this.#held = 'nothing'
        return {}
      case 'wait':
        this.#lastWaitAt = Date.now()
        await setTimeout(step.ms)
        return {}
      case 'reopen':
        await Promise.all(this.#deployment.callers.map((process) => this.#deployment.reopen(process)))
        return {}
      case 'counts':
      case 'countsPerPriority':
        return { result: await caller.call(step.kind) }
      case 'page':
        return { result: await caller.call('page', step) }
      case 'inspect':
        return this.#inspect(caller)
      case 'events':
        await this.#deployment.closeWriters()
        await this.#collectEvents()
        return { events: this.#events }
      default:
        return unreachable(step)
    }
  }

  async #obliterate(force: boolean, caller: ApplicationProcess): Promise<Observation> {
    // Redis deletes the events too, so the listener must read them first.
    await this.#collectEvents()
    await caller.call('obliterate', force)
    this.#ids.restart()
    if (this.#held === 'job') this.#held = 'obliterated job'
    return {}
  }

  async #work(concurrency: number): Promise<Observation> {
    const { monitor, workers } = this.#deployment
    const isPaused = await monitor.call('isPaused')
    const isIdle = ({ waiting, prioritized, active }: Record<State, number>): boolean =>
      active + (isPaused ? 0 : waiting + prioritized) === 0
    this.#deployment.attempts = []
    await workers[0]!.call('startWorker', { ...this.#settings, concurrency })
    await this.#deployment.awaitCounts(isIdle)
    await workers[0]!.call('stopWorker')
    // Concurrent attempts start in no defined order.
    return { attempts: concurrency === 1 ? this.#attempts : this.#attempts.sort() }
  }

  async #hold(): Promise<Observation> {
    const { monitor, workers } = this.#deployment
    const { waiting, prioritized } = await monitor.call('counts')
    if (waiting + prioritized === 0) return {}
    this.#deployment.attempts = []
    await workers[1]!.call('startWorker', this.#settings, true)
    await this.#deployment.awaitStarts(1)
    this.#held = 'job'
    return { attempts: this.#attempts }
  }

  /** It reads the jobs before the lists, because a list can fill a cache through which an id is then found. */
  async #inspect(caller: ApplicationProcess): Promise<Observation> {
    const jobs = await recordOf(this.#ids.jobs, (job) => caller.call('describe', this.#ids.idOf(job)))
    const [counts, countsPerPriority, isPaused, lists] = await Promise.all([
      caller.call('counts'),
      caller.call('countsPerPriority'),
      caller.call('isPaused'),
      recordOf(STATES, (state) => caller.call('page', { state, start: 0, end: -1, isAscending: true })),
    ])
    return { result: { jobs, counts, countsPerPriority, isPaused }, lists }
  }

  async #collectEvents(): Promise<void> {
    for (const { event, jobId, detail } of await this.#deployment.monitor.call('takeEvents')) {
      const parts = [event, jobId && this.#ids.nameOf(jobId), JSON.stringify(detail) as string | undefined]
      const text = parts.filter((part) => part !== undefined).join(' ')
      this.#events[text] = (this.#events[text] ?? 0) + 1
    }
  }

  get #attempts(): string[] {
    return this.#deployment.starts.map(({ name, attemptsMade }) => `${name} attempt ${attemptsMade + 1}`)
  }
}

async function recordOf<Key extends string, Value>(
  keys: readonly Key[],
  read: (key: Key) => Promise<Value>,
): Promise<Record<string, Value>> {
  return Object.fromEntries(await Promise.all(keys.map(async (key) => [key, await read(key)] as const)))
}
