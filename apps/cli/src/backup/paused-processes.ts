import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { delay } from '@sluice/foundation'
import { isAlive, signalProcess } from '../supervisor/signal-process.js'

/** Waits until its input ends, which it does when our process is gone, and then lets the processes go on. */
const GUARD = 'cat >/dev/null; kill -CONT "$@"'
const STOP_LIMIT_MS = 10_000

/** Processes that stand still until `resume`. They go on as well when this process ends, however it does. */
export class PausedProcesses {
  readonly #pids: number[] = []
  readonly #guards: ChildProcess[] = []

  /**
   * Returns when none of the processes does anything any more.
   * @throws Error when one of them has ended, or does not stop
   */
  async pause(pids: readonly number[]): Promise<void> {
    if (pids.length === 0) return
    const guard = spawn('/bin/sh', ['-c', GUARD, 'sh', ...pids.map(String)], {
      stdio: ['pipe', 'ignore', 'ignore'],
      // Ctrl-C at the terminal does not reach it.
      detached: true,
    })
    await once(guard, 'spawn')
    this.#guards.push(guard)
    this.#pids.push(...pids)
    for (const pid of pids) signalProcess(pid, 'SIGSTOP')
    const end = performance.now() + STOP_LIMIT_MS
    for (const pid of pids)
      while (!standsStill(pid)) {
        if (!isAlive(pid)) throw new Error(`process ${pid} ended meanwhile`)
        if (performance.now() > end) throw new Error(`process ${pid} does not stand still`)
        await delay(1)
      }
  }

  resume(): void {
    for (const pid of this.#pids.reverse()) signalProcess(pid, 'SIGCONT')
    for (const guard of this.#guards) guard.stdin?.end()
    this.#pids.length = 0
    this.#guards.length = 0
  }
}

/** A thread that waits for the disk stops once it has its answer. */
function standsStill(pid: number): boolean {
  if (process.platform !== 'linux') {
    const { stdout } = spawnSync('/bin/ps', ['-o', 'state=', '-p', String(pid)], { encoding: 'utf8' })
    return stdout.trim().startsWith('T')
  }
  try {
    return readdirSync(`/proc/${pid}/task`).every((thread) => {
      const stat = readFileSync(`/proc/${pid}/task/${thread}/stat`, 'latin1')
      return stat.slice(stat.lastIndexOf(')') + 2).startsWith('T')
    })
  } catch {
    return false
  }
}
