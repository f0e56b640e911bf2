import { type Clock, stopSignal } from '@sluice/foundation'
import type { Terminal } from '../terminal/terminal.js'

export interface StopSignals {
  /** Aborts at the first SIGINT or SIGTERM, or SIGHUP from a terminal. */
  readonly signal: AbortSignal
  /** What to do at a second one, before this process ends with code 130. */
  onSecond(kill: () => void): void
}

type SignalSource = Pick<NodeJS.Process, 'on' | 'off' | 'exit'>

/**
 * @param hasTerminal whether this process reads from or writes to a terminal; the end of any other is no reason to stop. Node
 * takes back that `nohup` had SIGHUP ignored, and `nohup` leaves no terminal connected.
 */
export function stopSignals(
  source: SignalSource,
  clock: Clock,
  terminal: Terminal,
  hasTerminal = true,
): StopSignals {
  let kill = (): void => undefined
  const onRepeat = (): void => {
    terminal.notice('killing everything; what was acknowledged is kept')
    kill()
    source.exit(130)
  }
  return {
    signal: stopSignal(source, { onHangUp: hasTerminal ? 'stop' : 'ignore', onRepeat, clock }).signal,
    onSecond: (action) => {
      kill = action
    },
  }
}
