import { isatty } from 'node:tty'
import { type Clock, stopSignal } from '@sluice/foundation'
import type { Terminal } from '../../terminal/terminal.js'
import type { RemoteContext } from './remote-command.js'

/** What the commands have that send and read messages. */
export interface MessageContext extends RemoteContext {
  /** Standard error: standard output is for messages. */
  readonly notes: Terminal
  readonly process: NodeJS.Process
  readonly clock: Clock
}

/** Returns a signal that aborts at Ctrl-C or SIGTERM, or when the terminal closes. A second signal kills the process. */
export function interruption({ process }: Pick<MessageContext, 'process'>): AbortSignal {
  const hasTerminal = [0, 1, 2].some((descriptor) => isatty(descriptor))
  return stopSignal(process, { onHangUp: hasTerminal ? 'stop' : 'ignore' }).signal
}
