import { isatty } from 'node:tty'
import type { Clock } from '@sluice/foundation'
import type { Terminal } from '../../terminal/terminal.js'
import type { RemoteContext } from './remote-command.js'

/** What the commands have that send and read messages. */
export interface MessageContext extends RemoteContext {
  /** Standard error: standard output is for messages. */
  readonly notes: Terminal
  readonly process: NodeJS.Process
  readonly clock: Clock
}

/** Ctrl-C under npm arrives twice, from the terminal and from npm. Milliseconds. */
const SAME_MS = 500

/** Aborts when the process is asked to stop. Asked once more, it ends at once. */
export function stopSignal({ process }: Pick<MessageContext, 'process'>): AbortSignal {
  const controller = new AbortController()
  const hasTerminal = [0, 1, 2].some((descriptor) => isatty(descriptor))
  const stop = (): void => {
    if (controller.signal.aborted) return
    controller.abort()
    setTimeout(() => {
      for (const name of ['SIGINT', 'SIGTERM'] as const) process.off(name, stop)
    }, SAME_MS).unref()
  }
  for (const name of ['SIGINT', 'SIGTERM'] as const) process.on(name, stop)
  // Node takes back that `nohup` had it ignored, and `nohup` leaves no terminal connected.
  process.on('SIGHUP', () => {
    if (hasTerminal) stop()
  })
  return controller.signal
}
