import { toError } from '@sluice/foundation'
import { connectionBudget } from '@sluice/service'
import type { buildConnector } from 'undici'

interface Use {
  /** True for a stream, which keeps its connection. */
  readonly isLasting: boolean
}

/**
 * Counts a connection to a manager against the process's budget, and returns the function that frees it.
 * @throws Error EMFILE if there is no room
 */
export function takeConnection(use: Use): () => void {
  const release = connectionBudget().takeOutgoing(use)
  if (release !== undefined) return release
  throw Object.assign(new Error('the load balancer has reached its limit of connections'), { code: 'EMFILE' })
}

export function countedConnector(connect: buildConnector.connector, use: Use): buildConnector.connector {
  return (options, done) => {
    let release: () => void
    try {
      release = takeConnection(use)
    } catch (error) {
      queueMicrotask(() => done(toError(error), null))
      return
    }
    connect(options, (...result) => {
      const [error, socket] = result
      if (error === null) socket.once('close', release)
      else release()
      done(...result)
    })
  }
}
