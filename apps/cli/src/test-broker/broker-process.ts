import { type ChildProcess, fork } from 'node:child_process'
import { rm } from 'node:fs/promises'
import type { Socket } from 'node:net'
import { fileURLToPath } from 'node:url'
import { LineSplitter } from '../supervisor/line-splitter.js'
import {
  type BrokerAddresses,
  type BrokerMessage,
  type BrokerRequest,
  type BrokerResult,
  START_ID,
} from './messages.js'
import { TestBrokerError } from './test-broker-error.js'
import { yarnOptions } from './yarn-options.js'

/**
 * Entry point of the test broker's child process. This relative path resolves from `src`, from `dist` and from the
 * CommonJS bundle.
 */
const PROGRAM = fileURLToPath(new URL('../../dist/test-broker/main.js', import.meta.url))

/**
 * The only environment variables that the test broker's process inherits. Others, such as `DATABASE_URL` and
 * `NODE_OPTIONS`, are meant for the application under test.
 */
const INHERITED = [
  'PATH',
  'HOME',
  'TMPDIR',
  'XDG_CACHE_HOME',
  'LD_LIBRARY_PATH',
  'SLUICE_CACHE_DIR',
  'SLUICE_TUNE_V8',
]
const LAST_LINES_MAX = 20

/**
 * The handle on a test broker's child process. It uses no timers, so fake timers do not affect it, and it keeps the
 * test process alive only while a start, request or stop is pending.
 */
export class BrokerProcess {
  readonly #child: ChildProcess
  readonly #start = Promise.withResolvers<BrokerResult>()
  readonly #pending = new Map<number, PromiseWithResolvers<BrokerResult>>([[START_ID, this.#start]])
  readonly #lastLines: string[] = []
  /** Resolves when the process has exited and its folder is deleted, with an error if the exit was unexpected. */
  readonly #ended: Promise<TestBrokerError | undefined>
  #lastId = START_ID
  #folder: string | undefined
  #isStopping = false
  #hasExited = false

  constructor(settings: Readonly<Record<string, string>>, onLog: ((line: string) => void) | undefined) {
    const inherited = Object.fromEntries(INHERITED.map((name) => [name, process.env[name]]))
    const child = fork(PROGRAM, [], {
      // Node passes the coverage directory to children unless it is overridden.
      env: {
        ...inherited,
        NODE_OPTIONS: yarnOptions(process.env['NODE_OPTIONS']),
        NODE_V8_COVERAGE: '',
        ...settings,
      },
      execArgv: [],
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
      // Detached, so that the child survives a signal to the test's process group and can clean up.
      detached: true,
    })
    this.#child = child
    const outputsClosed = [child.stdout, child.stderr].map((output) => this.#read(output, onLog))
    child.on('message', (message: BrokerMessage) => this.#receive(message))
    // 'close' is not emitted after `disconnect()`.
    const exited = new Promise<string | undefined>((resolve) => {
      child.once('exit', (code, signal) =>
        resolve(code === 0 ? undefined : (signal ?? `exit code ${code ?? 0}`)),
      )
      child.on('error', (error) => {
        if (child.pid === undefined) resolve(error.message)
      })
    })
    this.#ended = Promise.all([exited, ...outputsClosed]).then(([failure]) => this.#cleanUp(failure))
  }

  async started(): Promise<BrokerAddresses> {
    try {
      return (await this.#start.promise) as BrokerAddresses
    } catch (error) {
      await this.stop().catch(() => undefined)
      throw new TestBrokerError(
        'START_FAILED',
        `Could not start the test broker. ${(error as Error).message}`,
      )
    }
  }

  async request(request: BrokerRequest): Promise<BrokerResult> {
    if (this.#isStopping || this.#hasExited) throw (await this.#ended) ?? stopped()
    const response = Promise.withResolvers<BrokerResult>()
    this.#lastId += 1
    this.#pending.set(this.#lastId, response)
    this.#holdParent()
    // If the channel is closed, `#cleanUp` rejects the request.
    this.#child.send({ ...request, id: this.#lastId }, () => undefined)
    return response.promise
  }

  async stop(): Promise<void> {
    this.#isStopping = true
    this.#holdParent()
    if (this.#child.connected) this.#child.disconnect()
    const failure = await this.#ended
    if (failure !== undefined) throw failure
  }

  #receive(message: BrokerMessage): void {
    if (message.kind === 'folder') {
      this.#folder = message.path
      return
    }
    const response = this.#pending.get(message.id)
    this.#pending.delete(message.id)
    this.#holdParent()
    if (message.kind === 'done') response?.resolve(message.result)
    else response?.reject(new TestBrokerError(message.code, message.message))
  }

  #holdParent(): void {
    const { channel, stdout, stderr } = this.#child
    const isAwaited = this.#isStopping || this.#pending.size > 0
    for (const handle of [this.#child, channel, stdout as Socket | null, stderr as Socket | null])
      if (isAwaited) handle?.ref()
      else handle?.unref()
  }

  /** Collects the log lines from one output stream of the child process. Resolves when the stream has closed. */
  #read(output: ChildProcess['stdout'], onLog: ((line: string) => void) | undefined): Promise<void> {
    const lines = new LineSplitter((line) => {
      if (this.#lastLines.push(line) > LAST_LINES_MAX) this.#lastLines.shift()
      onLog?.(line)
    })
    return new Promise((resolve) => {
      if (!output) resolve()
      else output.on('data', (chunk: Buffer) => lines.write(chunk)).once('close', resolve)
    })
  }

  async #cleanUp(failure: string | undefined): Promise<TestBrokerError | undefined> {
    this.#hasExited = true
    // A killed process leaves its folder behind, and PostgreSQL may still be shutting down in it.
    if (this.#folder !== undefined)
      await rm(this.#folder, { recursive: true, force: true, maxRetries: 5 }).catch(() => undefined)
    const error =
      failure === undefined && this.#isStopping
        ? undefined
        : new TestBrokerError(
            'CRASHED',
            [
              `The test broker exited unexpectedly (${failure ?? 'stopped by a signal'}). Its last log lines:`,
              ...this.#lastLines,
            ].join('\n  '),
          )
    for (const response of this.#pending.values()) response.reject(error ?? stopped())
    this.#pending.clear()
    return error
  }
}

function stopped(): TestBrokerError {
  return new TestBrokerError('STOPPED', 'The test broker was stopped. Await drained() before stop().')
}
