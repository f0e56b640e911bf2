import { delay, processState } from '@sluice/foundation'

/** Whether a process is running. A zombie process is not. */
export function isAlive(pid: number): boolean {
  return processState(pid).kind === 'running'
}

/** Waits for the processes to exit, and returns those that are still running after `timeoutMs`. */
export async function waitUntilGone(pids: readonly number[], timeoutMs: number): Promise<number[]> {
  const limit = performance.now() + timeoutMs
  for (;;) {
    const left = pids.filter(isAlive)
    if (left.length === 0 || performance.now() >= limit) return left
    await delay(25)
  }
}

/** Sends a signal, ignoring a process that has already exited. */
export function signalProcess(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
  }
}
