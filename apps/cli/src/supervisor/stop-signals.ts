import { type Clock, stopSignal } from '@sluice/foundation'
import type { Terminal } from '../terminal/terminal.js'

export interface StopSignals {
  /** Aborts at the first SIGINT or SIGTERM, or SIGHUP from a terminal. */
  readonly signal: AbortSignal
  /**
   * Sets the action to run at a second stop signal, such as a second Ctrl-C, before this process exits with code 130.
   */
  onSecond(kill: () => void): void
}

type SignalSource = Pick<NodeJS.Process, 'on' | 'off' | 'exit'>

/**
 * Handles the signals that stop a cluster.
 * @param hasTerminal whether this process is attached to a terminal. If not, it may be running under `nohup`, so SIGHUP
 * is ignored here. `nohup` alone is not enough, because Node restores the default handling of SIGHUP at startup.
 */
export function stopSignals(
  source: SignalSource,
  clock: Clock,
  terminal: Terminal,
  hasTerminal = true,
): StopSignals {
  let kill = (): void => undefined
  const onRepeat = (): void => {
    terminal.notice('killing all processes; acknowledged messages are kept')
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
