import { type Clock, stopSignal } from '@sluice/foundation'
import type { BrokerFetch } from '../broker-fetch.js'
import type { RemoteContext } from './remote-command.js'
import type { Screen } from '../../terminal/screen.js'

/** What the commands for operators have beside what all remote commands have. */
export interface OperatorContext extends RemoteContext {
  readonly clock: Clock
  readonly fetchBroker: BrokerFetch
  /** Prints a line about a fault; in red, where the terminal shows colours. */
  readonly alarm: (line: string) => void
  /** Where Ctrl-C arrives. */
  readonly signals: Events
  /** Standard output. */
  readonly output: Events
  readonly screen: Screen
  /** For a command that has printed its result already. */
  readonly setExitCode: (code: number) => void
}

type Events = Pick<NodeJS.EventEmitter, 'on' | 'off'>

/**
 * Runs an action that Ctrl-C is to end, and not the process: the action's signal aborts. So it does when the reader of the
 * output is gone, as in `sluice events --follow | head`. A second Ctrl-C ends the process.
 */
export async function interruptible<T>(
  { signals, output }: Pick<OperatorContext, 'signals' | 'output'>,
  action: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const { signal, dispose } = stopSignal(signals)
  const outputClosed = new AbortController()
  const onError = (): void => outputClosed.abort(new Error('standard output was closed'))
  output.on('error', onError)
  try {
    return await action(AbortSignal.any([signal, outputClosed.signal]))
  } finally {
    dispose()
    output.off('error', onError)
  }
}
