import { spawn } from 'node:child_process'
import { fstatSync } from 'node:fs'

/**
 * Detects that the reader of a pipe has exited, as after `| head`, while there is nothing to write. Node cannot poll a
 * pipe for this, but GNU `tail` can. Without GNU `tail`, the closed pipe is noticed at the next write.
 * @param signal stops watching
 */
export function watchReader(descriptor: number, signal: AbortSignal, onLeft: () => void): void {
  if (signal.aborted || !fstatSync(descriptor).isFIFO()) return
  const tail = spawn('tail', ['--pid', String(process.pid), '-f', '/dev/null'], {
    stdio: ['ignore', descriptor, 'ignore'],
    signal,
  })
  // An error is expected when `signal` aborts or `tail` is not installed.
  tail.on('error', () => undefined)
  tail.on('exit', (_code, endedBy) => {
    if (endedBy === 'SIGPIPE') onLeft()
  })
  tail.unref()
}
