import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads'
import { invariant } from '@sluice/foundation'
import type { Rows, ThreadData, ThreadRequest, ThreadResponse } from './server-thread.js'

/** In real time. The first statement includes the start of the server. */
const RESPONSE_TIMEOUT_MS = 120_000

let shared: BlockingSession | undefined

/**
 * A session of a real PostgreSQL server. A statement blocks the whole simulation, so it takes no virtual time, and the
 * seed still replays. There is only one session, because a statement that waited for another's lock would never return.
 */
export class BlockingSession {
  readonly #port: MessagePort
  readonly #hasResponse = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))

  private constructor() {
    const { port1, port2 } = new MessageChannel()
    this.#port = port1
    const workerData: ThreadData = { port: port2, hasResponse: this.#hasResponse }
    const options = { workerData, transferList: [port2], execArgv: [] }
    new Worker(new URL('server-thread.js', import.meta.url), options).unref()
    process.once('exit', () => this.#request({ kind: 'stop' }))
  }

  /** Returns the session without the data of earlier seeds. The first call starts the server, which stops with the process. */
  static withEmptyDatabase(): BlockingSession {
    shared ??= new BlockingSession()
    shared.query('ROLLBACK; DROP SCHEMA IF EXISTS public, sluice CASCADE; CREATE SCHEMA public')
    return shared
  }

  /** @throws Error with PostgreSQL's `code` */
  query(sql: string, values: readonly unknown[] = []): Rows {
    return this.#request({ kind: 'query', sql, values })
  }

  #request(request: ThreadRequest): Rows {
    Atomics.store(this.#hasResponse, 0, 0)
    this.#port.postMessage(request)
    // The notification of the previous response can arrive late.
    while (Atomics.load(this.#hasResponse, 0) === 0)
      invariant(
        Atomics.wait(this.#hasResponse, 0, 0, RESPONSE_TIMEOUT_MS) !== 'timed-out',
        'PostgreSQL responds in time',
      )
    const response = receiveMessageOnPort(this.#port)!.message as ThreadResponse
    if (response.kind === 'error') throw Object.assign(new Error(response.message), { code: response.code })
    return response.rows
  }
}
