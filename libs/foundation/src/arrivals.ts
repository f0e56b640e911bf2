import { systemClock } from './clock.js'
import { processLocal } from './process-local.js'

/** The wait of the `arrivalsSeen` calls in the current event loop iteration. */
const currentTurn = processLocal((): { seen: Promise<void> | undefined } => ({ seen: undefined }))

/**
 * Resolves once the event loop has processed all I/O that had arrived before the call. After a stall, a process reads a
 * connection's requests one event loop iteration before it sees that the client has disconnected, and this function
 * waits for that iteration. All calls in one iteration share the same wait.
 */
export function arrivalsSeen(): Promise<void> {
  const turn = currentTurn()
  return (turn.seen ??= new Promise((resolve) => {
    systemClock.setImmediate(() => {
      turn.seen = undefined
      systemClock.setImmediate(resolve)
    })
  }))
}
