import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { pipeline } from 'node:stream'
import { setTimeout as delay } from 'node:timers/promises'
import { type PublishOptions, Sluice } from '@sluice/client'
import { Closers } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { startEndpoint } from '../../../src/harness/test-endpoint.js'
import { LIMIT_MS, Programs } from '../python.js'
import type { Adapter, WorkerPlan } from './adapters.js'

type Job = ReturnType<Sluice['job']>
type Worker = ReturnType<Programs['start']>

/** One call of a handler. */
export interface Attempt {
  readonly name: string
  readonly count: number
  readonly isLast: boolean
  /** The jobs that were running when it began. */
  readonly beside: readonly string[]
  /** True once the handler has a response, or has stopped waiting for one. */
  hasEnded: boolean
  readonly end: (outcome?: 'failed') => void
}

/** The time in which a worker would lease a job, or start one that it holds. */
const REACTION_MS = 1000

/** The topics and workers of one scenario. A job whose name begins with `slow` runs until the scenario ends it. */
export class Stage {
  readonly attempts: Attempt[] = []
  readonly topics: readonly string[]
  readonly #closers = new Closers()
  readonly #programs = new Programs()
  readonly #workers: Worker[] = []
  readonly #jobs = new Map<string, Job>()
  /** By topic. */
  readonly #consumerIds = new Map<string, unknown>()
  readonly #sockets = new Set<Socket>()
  readonly #adapter: Adapter
  readonly #port: number
  readonly #sluice: Sluice
  #plan: Pick<WorkerPlan, 'url' | 'endpoint'> | undefined
  #isCut = false
  #needsSecondSignal = false

  constructor(port: number, adapter: Adapter, topicCount: number) {
    const prefix = randomUUID().slice(0, 8)
    this.topics = Array.from({ length: topicCount }, (_, index) => `${prefix}-${index}`)
    this.#adapter = adapter
    this.#port = port
    this.#sluice = new Sluice(`http://127.0.0.1:${port}`)
    this.#closers.add('the client', () => this.#sluice.close())
  }

  /** @param settings of the group, which the workers inherit */
  async open(settings: object = {}): Promise<void> {
    for (const topic of this.topics) {
      await this.#sluice.createTopic(topic, { partitions: 1 })
      const joined = await this.#sluice.request('POST', '/consumer/register', {
        topic,
        group: 'workers',
        ack: 'each',
        ...settings,
      })
      this.#consumerIds.set(topic, joined['consumer_id'])
    }
    this.#plan = { url: await this.#startLink(), endpoint: await this.#startEndpoint() }
    this.#closers.add('the workers', () => this.#programs.killAll())
  }

  close(): Promise<void> {
    return this.#closers.closeAll()
  }

  startWorker(options: Partial<WorkerPlan> = {}): Worker {
    const {
      command,
      env = {},
      needsSecondSignal = false,
    } = this.#adapter({
      ...this.#plan!,
      topics: this.topics,
      concurrency: 1,
      ...options,
    })
    this.#needsSecondSignal = needsSecondSignal
    this.#workers.push(this.#programs.start(command, { env }))
    return this.#workers.at(-1)!
  }

  /** Stops a worker that has a `stopTimeoutMs`, although its jobs are still running. */
  async interrupt(worker: Worker): Promise<void> {
    const stopped = worker.kill('SIGTERM')
    if (this.#needsSecondSignal) await this.letReact().then(() => worker.kill('SIGTERM'))
    await stopped
  }

  /** Starts a worker whose only handler runs the job `slow`. */
  async startBusyWorker(): Promise<{ readonly worker: Worker; readonly slow: Attempt }> {
    const worker = this.startWorker()
    await this.publish('slow')
    return { worker, slow: await this.started('slow') }
  }

  /** @param topic an index, which wraps around for a worker with fewer topics */
  async publish(name: string, topic = 0, options: PublishOptions = {}): Promise<void> {
    const receipt = await this.#sluice.publish(this.topics[topic % this.topics.length]!, name, options)
    this.#jobs.set(name, this.#sluice.job(receipt))
  }

  /** Publishes three jobs to different topics, and gives the workers time to lease them. Returns their names. */
  async publishWaiting(prefix = 'waiting', options?: PublishOptions): Promise<readonly string[]> {
    const names = [0, 1, 2].map((index) => `${prefix}-${index}`)
    for (const [index, name] of names.entries()) await this.publish(name, index, options)
    await this.letReact()
    return names
  }

  letReact(): Promise<void> {
    return delay(REACTION_MS)
  }

  job(name: string): Job {
    return this.#jobs.get(name)!
  }

  /** The values that the workers' hooks have published. */
  async events(): Promise<string[]> {
    const values: string[] = []
    for await (const { text } of this.#sluice.subscribe(`${this.topics[0]}-events`, { follow: false }))
      values.push(text)
    return values
  }

  async switchGroup(action: 'pause' | 'resume'): Promise<void> {
    for (const [topic, consumer_id] of this.#consumerIds)
      await this.#sluice.request('POST', `/consumer/${action}`, { topic, consumer_id })
  }

  /** Makes the cluster unreachable for the workers. */
  cutOff(): void {
    this.#isCut = true
    for (const socket of this.#sockets) socket.destroy()
  }

  /** The jobs whose handlers have been called, in order. */
  get names(): readonly string[] {
    return this.attempts.map(({ name }) => name)
  }

  async started(name: string, count = 1): Promise<Attempt> {
    const find = (): Attempt | undefined => this.attempts.filter((one) => one.name === name)[count - 1]
    await this.until(() => find() !== undefined)
    return find()!
  }

  statesOf(names: readonly string[]): Promise<string[]> {
    return Promise.all(names.map(async (name) => (await this.job(name).status()).state))
  }

  /** Waits until the jobs have finished, and returns their states. */
  async outcomesOf(names: readonly string[]): Promise<string[]> {
    const isFinal = (state: string): boolean => ['completed', 'failed', 'cancelled'].includes(state)
    await this.until(async () => (await this.statesOf(names)).every(isFinal))
    return this.statesOf(names)
  }

  until(isMet: () => boolean | Promise<boolean>, limitMs = LIMIT_MS): Promise<void> {
    const output = (): string => this.#workers.map((worker) => worker.output).join('\n')
    return until(
      isMet,
      limitMs,
      () => `still false after ${this.names.join()}: ${String(isMet)}\n${output()}`,
    )
  }

  async #startEndpoint(): Promise<string> {
    const endpoint = await startEndpoint(({ job }, response) => {
      const attempt: Attempt = {
        name: String(job['message']),
        count: Number(job['delivery_count']),
        isLast: job['is_last_attempt'] === true,
        beside: this.attempts.filter(({ hasEnded }) => !hasEnded).map(({ name }) => name),
        hasEnded: false,
        end(outcome) {
          attempt.hasEnded = true
          response.writeHead(outcome === undefined ? 204 : 500, { connection: 'close' }).end()
        },
      }
      response.once('close', () => (attempt.hasEnded = true))
      this.attempts.push(attempt)
      if (!attempt.name.startsWith('slow')) attempt.end()
    })
    this.#closers.add('the endpoint', endpoint.close)
    return endpoint.url
  }

  async #startLink(): Promise<string> {
    const server = createServer({ noDelay: true }, (socket) => {
      if (this.#isCut) return void socket.destroy()
      this.#sockets.add(socket)
      const upstream = connect({ host: '127.0.0.1', port: this.#port, noDelay: true })
      pipeline(socket, upstream, socket, () => this.#sockets.delete(socket))
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    this.#closers.add('the link', () => void server.close())
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  }
}
