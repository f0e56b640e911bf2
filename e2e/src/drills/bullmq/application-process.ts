import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import type { Application } from './application/application.js'
import type { Notification, Response, Server } from './application/protocol.js'

const MAIN = fileURLToPath(new URL('../../../dist/drills/bullmq/application/main.js', import.meta.url))
const CALL_LIMIT_MS = 150_000

/** An error that BullMQ threw in the application, as opposed to a call that got no response. */
export class RejectedCallError extends Error {}

/** A child process that runs an `Application`. */
export class ApplicationProcess {
  /** Resolves once the process has exited, and its last notification has arrived. */
  readonly exited: Promise<unknown>
  readonly #child: ChildProcess
  readonly #pending = new Map<number, PromiseWithResolvers<Response>>()
  #nextId = 0

  constructor(server: Server, onNotification: (notification: Notification) => void) {
    this.#child = fork(MAIN, [JSON.stringify(server)], { execArgv: [], stdio: 'inherit' })
    this.exited = once(this.#child, 'close')
    this.#child.on('message', (message: Response | Notification) => {
      if (message.kind === 'response') this.#pending.get(message.id)?.resolve(message)
      else onNotification(message)
    })
    this.#child.once('exit', (code, signal) => {
      for (const call of this.#pending.values())
        call.reject(new Error(`a process of the application exited with ${signal ?? code}`))
    })
  }

  async call<Method extends keyof Application>(
    method: Method,
    ...args: Parameters<Application[Method]>
  ): Promise<Awaited<ReturnType<Application[Method]>>> {
    const id = this.#nextId++
    const response = Promise.withResolvers<Response>()
    const timer = setTimeout(
      () => response.reject(new Error(`${method}() did not return within ${CALL_LIMIT_MS / 1000} s`)),
      CALL_LIMIT_MS,
    )
    this.#pending.set(id, response)
    this.#child.send({ id, method, args }, (error) => error && response.reject(error))
    try {
      const { value, error } = await response.promise
      if (error !== undefined) throw new RejectedCallError(error)
      return value as Awaited<ReturnType<Application[Method]>>
    } finally {
      clearTimeout(timer)
      this.#pending.delete(id)
    }
  }

  get wasKilled(): boolean {
    return this.#child.signalCode === 'SIGKILL'
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL')
    await this.exited
  }
}
