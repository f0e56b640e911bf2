import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { until, WaitAbortedError } from '@sluice/foundation/testing'

const WAIT_MS = 120_000

/** A running Node program. */
export class NodeProcess {
  readonly #child: ChildProcess
  readonly #closed: Promise<unknown>
  #output = ''

  constructor(args: readonly string[], env: NodeJS.ProcessEnv) {
    this.#child = spawn(process.execPath, args, {
      env: { ...process.env, ...env },
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    this.#closed = once(this.#child, 'close')
    for (const stream of [this.#child.stdout!, this.#child.stderr!])
      stream.on('data', (chunk: Buffer) => (this.#output += chunk.toString()))
  }

  get pid(): number {
    return this.#child.pid!
  }

  /** The combined stdout and stderr. */
  get output(): string {
    return this.#output
  }

  /** Returns the rest of each complete line of output that starts with this word. */
  linesOf(word: string): string[] {
    const lines = this.#output.split('\n').slice(0, -1)
    return lines.filter((line) => line.startsWith(`${word} `)).map((line) => line.slice(word.length + 1))
  }

  /** Waits for a condition that needs the program, and fails at once if it has exited. */
  until(isMet: () => boolean | Promise<boolean>): Promise<void> {
    return until(
      () => {
        if (this.#child.exitCode !== null) throw new WaitAbortedError(`the program exited:\n${this.#output}`)
        return isMet()
      },
      WAIT_MS,
      () => `the condition is still false: ${String(isMet)}\n${this.#output.slice(-4000)}`,
    )
  }

  logged(text: string): Promise<void> {
    return this.until(() => this.#output.includes(text))
  }

  /** Returns the exit code, or null if a signal killed the process. */
  async exited(): Promise<number | null> {
    await this.#closed
    return this.#child.exitCode
  }

  stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<number | null> {
    this.#child.kill(signal)
    return this.exited()
  }
}
