import { spawn } from 'node:child_process'
import { fstatSync } from 'node:fs'

/**
 * Notices that the program behind a pipe has ended while there is nothing to write, as after `| head`: else this one would stay
 * until the next message. Node cannot ask a pipe for that, and `tail` of GNU can. Where there is another `tail` or none, the next
 * message tells.
 * @param signal ends the watch
 */
export function watchReader(descriptor: number, signal: AbortSignal, onLeft: () => void): void {
  if (signal.aborted || !fstatSync(descriptor).isFIFO()) return
  const tail = spawn('tail', ['--pid', String(process.pid), '-f', '/dev/null'], {
    stdio: ['ignore', descriptor, 'ignore'],
    signal,
  })
  // Also when `signal` aborts, and when there is no `tail`.
  tail.on('error', () => undefined)
  tail.on('exit', (_code, endedBy) => {
    if (endedBy === 'SIGPIPE') onLeft()
  })
  tail.unref()
}
