import { Closers, messageOf, onAbort, stopSignal } from '@sluice/foundation'
import type { Command } from 'commander'
import { progress } from './output.js'

export interface RunContext {
  /** Closed when the run ends, for whatever reason. */
  readonly closers: Closers
  /** Aborts at SIGINT, SIGTERM or SIGHUP. */
  readonly signal: AbortSignal
  /** Stops waiting for a step when `signal` aborts. The step continues, so it must not start processes. */
  readonly interruptible: <T>(step: Promise<T>) => Promise<T>
  /** Whether an option was on the command line. */
  readonly isGiven: (option: string) => boolean
}

interface Benchmark<Flags> {
  /** Resolves to false if a check of correctness failed. Goals go to `reportGoal`. */
  readonly run: (flags: Flags, context: RunContext) => Promise<boolean>
}

/**
 * Returns the Commander action that runs a benchmark, cleans up and exits. The benchmark is loaded on demand, so that
 * the libraries of the others cannot affect it.
 */
export function runs<Flags>(
  load: () => Promise<Benchmark<Flags>>,
): (flags: Flags, command: Command) => Promise<void> {
  return async (flags, command) => {
    const closers = new Closers()
    // Neither a second signal nor a stray error may skip the cleanup: the peers' servers would keep running.
    const abandoned = new AbortController()
    process.on('uncaughtException', (error) => abandoned.abort(error))
    const { signal } = stopSignal(process, { onHangUp: 'stop', onRepeat: () => abandoned.abort() })
    onAbort(signal, () => progress('Stopping. Press Ctrl-C again to abandon the current measurement.'))
    const context: RunContext = {
      closers,
      signal,
      interruptible: (step) => unlessAborted(step, signal),
      isGiven: (option) => command.getOptionValueSource(option) === 'cli',
    }
    try {
      const { run } = await load()
      if (!(await unlessAborted(run(flags, context), abandoned.signal))) process.exitCode = 1
      signal.throwIfAborted()
    } catch (error) {
      fail('The benchmark was aborted', signal.aborted ? signal.reason : error)
    }
    await closers.closeAll().catch((error: unknown) => fail('The cleanup failed', error))
    // Abandoned steps and Kafka clients would keep reconnecting.
    process.exit()
  }
}

function unlessAborted<T>(step: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason as Error)
    if (signal.aborted) abort()
    step.finally(onAbort(signal, abort)).then(resolve, reject)
  })
}

function fail(what: string, error: unknown): void {
  progress(`${what}: ${messageOf(error)}`)
  process.exitCode = 1
}
