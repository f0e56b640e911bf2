import { delay, processState } from '@sluice/foundation'

/** False also for a process that has ended and was not collected by its parent. */
export function isAlive(pid: number): boolean {
  return processState(pid).kind === 'running'
}

/** Waits until none of the processes is alive; gives those that still are after `timeoutMs`. */
export async function waitUntilGone(pids: readonly number[], timeoutMs: number): Promise<number[]> {
  const limit = performance.now() + timeoutMs
  for (;;) {
    const left = pids.filter(isAlive)
    if (left.length === 0 || performance.now() >= limit) return left
    await delay(25)
  }
}

/** Sends a signal; a process that is gone already is no error. */
export function signalProcess(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
  }
}
