import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createConnection } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { messageOf } from '@sluice/foundation'

const READY_LIMIT_MS = 90_000
const PROBE_INTERVAL_MS = 100
const OUTPUT_LENGTH_MAX = 2000

/**
 * A peer system's server and its child processes. It runs in its own process group, so that Ctrl-C reaches only this
 * program, which then stops the server.
 */
export class ServerProcess {
  readonly #name: string
  readonly #child: ChildProcess
  #output = ''
  #failure: Error | undefined

  constructor(program: string, args: readonly string[], env: NodeJS.ProcessEnv) {
    this.#name = program
    this.#child = spawn(program, args, { detached: true, env, stdio: ['ignore', 'pipe', 'pipe'] })
    this.#child.once('error', (error) => (this.#failure = error))
    for (const stream of [this.#child.stdout!, this.#child.stderr!])
      stream.on('data', (chunk: Buffer) => {
        this.#output = (this.#output + chunk.toString()).slice(-OUTPUT_LENGTH_MAX)
      })
  }

  get pid(): number {
    return this.#child.pid ?? 0
  }

  /** Retries `attempt` until it succeeds. @throws Error when the server exits or does not become ready in time */
  async ready<T>(attempt: () => Promise<T>, signal: AbortSignal): Promise<T> {
    const endsAt = performance.now() + READY_LIMIT_MS
    for (;;) {
      signal.throwIfAborted()
      if (this.#failure !== undefined) throw this.#failure
      if (this.#hasEnded) throw new Error(`${this.#name} exited before it was ready:\n${this.#output}`)
      try {
        return await attempt()
      } catch (cause) {
        if (performance.now() > endsAt)
          throw new Error(`${this.#name} is not ready: ${messageOf(cause)}\n${this.#output}`, { cause })
      }
      await sleep(PROBE_INTERVAL_MS, undefined, { signal })
    }
  }

  /** Kills the process group. No graceful shutdown is needed, because the data is thrown away. */
  async stop(): Promise<void> {
    const { pid } = this.#child
    if (pid === undefined) return
    const exited = this.#hasEnded ? undefined : once(this.#child, 'exit')
    try {
      process.kill(-pid, 'SIGKILL')
    } catch {
      // The whole process group has already exited.
    }
    await exited
  }

  get #hasEnded(): boolean {
    return this.#child.exitCode !== null || this.#child.signalCode !== null
  }
}

/** @throws Error unless a server accepts connections on this port of 127.0.0.1 */
export async function checkListens(port: number): Promise<void> {
  const socket = createConnection(port, '127.0.0.1')
  await once(socket, 'connect')
  socket.destroy()
}
