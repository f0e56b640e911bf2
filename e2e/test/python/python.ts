import { type ChildProcess, spawn } from 'node:child_process'
import path from 'node:path'
import { until, WaitAbortedError } from '@sluice/foundation/testing'
import { PYTHON } from '../../src/harness/python-program.js'
import { ROOT } from '../packaging/documented-code.js'

export { PYTHON }
export const CLIENT = path.join(ROOT, 'clients/python')
/** Ends a wait that hangs. */
export const LIMIT_MS = 150_000
/** Matches the summary of pytest if no test failed or was skipped. */
export const ALL_PASSED = /^\d+ passed in /

interface ProgramOptions {
  readonly env?: NodeJS.ProcessEnv
  readonly cwd?: string
}

/** A child process that imports the client from its sources, unless `env` has another `PYTHONPATH`. */
class Program {
  /** Standard output and standard error. */
  output = ''
  /** The exit code, or null after a signal. */
  readonly ended: Promise<number | null>
  readonly #child: ChildProcess
  #hasEnded = false

  constructor(client: string, [file, ...args]: readonly string[], { env, cwd = client }: ProgramOptions) {
    const python = {
      PYTHONPATH: path.join(client, 'src'),
      PYTHONDONTWRITEBYTECODE: '1',
      PYTHONUNBUFFERED: '1',
    }
    const child = spawn(file!, args, { cwd, env: { ...process.env, ...python, ...env }, stdio: 'pipe' })
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding('utf8').on('data', (text: string) => (this.output += text))
    child.once('error', (error) => (this.output += error.message))
    this.#child = child
    this.ended = new Promise<number | null>((resolve) => child.once('close', resolve)).finally(
      () => (this.#hasEnded = true),
    )
  }

  /** Returns the output. @throws Error with the output, unless the program exits with 0 */
  async succeeded(): Promise<string> {
    const code = await this.ended
    if (code !== 0) throw new Error(`${this.#child.spawnargs.join(' ')} exited with ${code}:\n${this.output}`)
    return this.output
  }

  async printed(text: string): Promise<void> {
    const problem = (): string => `"${text}" is missing from the output:\n${this.output}`
    await until(
      () => {
        if (this.output.includes(text)) return true
        if (this.#hasEnded) throw new WaitAbortedError(problem())
        return false
      },
      LIMIT_MS,
      problem,
    )
  }

  kill(signal: NodeJS.Signals): Promise<number | null> {
    this.#child.kill(signal)
    return this.ended
  }
}

/** The programs of one test file. */
export class Programs {
  readonly #started: Program[] = []
  readonly #client: string

  /** @param client the folder of the Python client that the programs import */
  constructor(client = CLIENT) {
    this.#client = client
  }

  start(command: readonly string[], options: ProgramOptions = {}): Program {
    const program = new Program(this.#client, command, options)
    this.#started.push(program)
    return program
  }

  /** Returns the output. @throws Error with the output, unless the program exits with 0 */
  run(command: readonly string[], options?: ProgramOptions): Promise<string> {
    return this.start(command, options).succeeded()
  }

  /** Runs a file in the client's `tests` folder, and returns pytest's summary. */
  async pytest(file: string, env: NodeJS.ProcessEnv): Promise<string> {
    const options = ['--quiet', '--exitfirst', '--tb=short', '-p', 'no:cacheprovider', '-p', 'no:django']
    // A test that hangs prints the stack of each thread, and ends the run.
    options.push(
      '-o',
      `faulthandler_timeout=${(2 * LIMIT_MS) / 1000}`,
      '-o',
      'faulthandler_exit_on_timeout=true',
    )
    const output = await this.run([PYTHON, '-m', 'pytest', ...options, `tests/${file}`], { env })
    return output.trimEnd().split('\n').at(-1)!
  }

  async killAll(): Promise<void> {
    await Promise.all(this.#started.splice(0).map((program) => program.kill('SIGKILL')))
  }
}
