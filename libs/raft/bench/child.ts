import { type ChildProcess, fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { CallMessage, Calls, ChildMessage } from './calls.js'

export interface ChildOptions {
  /** File name of the program, in the same directory as this file. */
  readonly program: string
  /** Directory and file name for a CPU profile, which is written when the child exits normally. */
  readonly profile?: { readonly directory: string; readonly name: string } | undefined
  readonly onEvent?: (value: unknown) => void
}

export class Child<T extends Calls<T>> {
  readonly name: string
  readonly #process: ChildProcess
  readonly #waiting = new Map<number, PromiseWithResolvers<unknown>>()
  readonly #exited = Promise.withResolvers<undefined>()
  #nextId = 1

  constructor(name: string, { program, profile, onEvent }: ChildOptions) {
    this.name = name
    const profiling =
      profile === undefined
        ? []
        : ['--cpu-prof', `--cpu-prof-dir=${profile.directory}`, `--cpu-prof-name=${profile.name}.cpuprofile`]
    this.#process = fork(fileURLToPath(new URL(program, import.meta.url)), {
      serialization: 'advanced',
      execArgv: ['--expose-gc', ...profiling],
    })
    this.#process.on('message', (message) => this.#take(message as ChildMessage, onEvent))
    this.#process.on('error', (error) => this.#ended(error))
    this.#process.on('exit', (code, signal) => {
      this.#ended(new Error(`${name} exited with ${signal ?? String(code)}`))
      this.#exited.resolve(undefined)
    })
  }

  /** @throws Error if the call throws in the child, or the child exits */
  async call<Name extends keyof T & string>(
    name: Name,
    ...args: Parameters<T[Name]>
  ): Promise<Awaited<ReturnType<T[Name]>>> {
    const id = this.#nextId++
    const response = Promise.withResolvers<unknown>()
    this.#waiting.set(id, response)
    const message: CallMessage = { id, name, args }
    this.#process.send(message, (error) => {
      if (error !== null) response.reject(error)
    })
    return (await response.promise) as Awaited<ReturnType<T[Name]>>
  }

  signal(signal: 'SIGKILL' | 'SIGSTOP' | 'SIGCONT'): void {
    this.#process.kill(signal)
  }

  get exited(): Promise<undefined> {
    return this.#exited.promise
  }

  /** Disconnects, which makes the child exit normally, and waits for that. */
  async end(): Promise<void> {
    if (this.#process.connected) this.#process.disconnect()
    // A stopped process would never notice the disconnect.
    this.#process.kill('SIGCONT')
    await this.#exited.promise
  }

  #take(message: ChildMessage, onEvent: ((value: unknown) => void) | undefined): void {
    if (message.kind === 'event') {
      onEvent?.(message.value)
      return
    }
    const response = this.#waiting.get(message.id)
    this.#waiting.delete(message.id)
    if (message.kind === 'result') response?.resolve(message.value)
    else response?.reject(new Error(`${this.name}: ${message.message}`))
  }

  #ended(error: Error): void {
    for (const response of this.#waiting.values()) response.reject(error)
    this.#waiting.clear()
  }
}
