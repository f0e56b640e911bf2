import { until } from '@sluice/foundation/testing'
import { ApplicationProcess } from './application-process.js'
import type { AttemptReport, Server, State } from './application/protocol.js'

export const CALLER_COUNT = 3
const WORKER_COUNT = 2
const WAIT_LIMIT_MS = 120_000

/** The processes of one BullMQ application, on Redis or on Sluice, and what they have reported about the open queue. */
export class Deployment {
  /** Names the server in a finding. */
  readonly title: string
  /** The processes that add, change and read jobs. */
  readonly callers: readonly ApplicationProcess[]
  readonly workers: ApplicationProcess[]
  /** The process that listens to events, and polls the counts. */
  readonly monitor: ApplicationProcess
  attempts: AttemptReport[] = []
  errors: string[] = []
  readonly #server: Server
  #queue = ''
  #isStopped = false

  constructor(title: string, server: Server) {
    this.title = title
    this.#server = server
    this.callers = Array.from({ length: CALLER_COUNT }, () => this.#start())
    this.workers = Array.from({ length: WORKER_COUNT }, () => this.#start())
    this.monitor = this.#start()
  }

  async open(queue: string): Promise<void> {
    this.#queue = queue
    await Promise.all(this.#all.map((process) => process.call('open', queue)))
    await this.monitor.call('takeEvents')
    this.attempts = []
    this.errors = []
  }

  /** Gives a process a new connection and empty caches. */
  reopen(process: ApplicationProcess): Promise<void> {
    return process.call('open', this.#queue)
  }

  /** Closes the queue in every process but the monitor, so that all of their events are stored. */
  async closeWriters(): Promise<void> {
    await Promise.all([...this.callers, ...this.workers].map((process) => process.call('close')))
  }

  /** Starts a process in place of a worker's that has exited. It has no worker yet. */
  async replaceWorker(index: number): Promise<ApplicationProcess> {
    if (this.#isStopped) throw new Error('the application was stopped')
    const process = (this.workers[index] = this.#start())
    await this.reopen(process)
    return process
  }

  /** Waits until the counts of jobs meet a condition. */
  async awaitCounts(isMet: (counts: Record<State, number>) => boolean): Promise<void> {
    let counts: Record<State, number> | undefined
    await until(
      async () => isMet((counts = await this.monitor.call('counts'))),
      WAIT_LIMIT_MS,
      () => `the workers did not finish the jobs: ${JSON.stringify(counts)}`,
    )
  }

  /** Waits until the workers have started this many attempts. */
  awaitStarts(count: number): Promise<void> {
    return until(
      () => this.starts.length >= count,
      WAIT_LIMIT_MS,
      () => `the workers started ${this.starts.length} of ${count} attempts`,
    )
  }

  get starts(): AttemptReport[] {
    return this.attempts.filter(({ stage }) => stage === 'started')
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.all(this.#all.map((process) => process.kill()))
  }

  get #all(): ApplicationProcess[] {
    return [...this.callers, ...this.workers, this.monitor]
  }

  #start(): ApplicationProcess {
    return new ApplicationProcess(this.#server, (notification) => {
      if (notification.kind === 'attempt') this.attempts.push(notification.report)
      else this.errors.push(notification.message)
    })
  }
}
