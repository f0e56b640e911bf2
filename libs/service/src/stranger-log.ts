import { systemClock } from '@sluice/foundation'
import type { RpcPeer } from '@sluice/rpc'
import type { Logger } from 'pino'

/** The minimum interval between warnings, because a rejected process reconnects every second. */
const PAUSE_MS = 60_000

/** Returns a function that logs peers without the cluster secret, at most once a minute. */
export function strangerLog(logger: Logger): (peer: RpcPeer) => void {
  let count = 0
  let toldAt = -Infinity
  return ({ nodeId, remoteAddress, build }) => {
    count++
    const now = systemClock.monotonic()
    if (now - toldAt < PAUSE_MS) return
    toldAt = now
    logger.warn(
      { caller: nodeId, remoteAddress, build, refused: count },
      'rejected a process that lacks the cluster secret, or TLS with a certificate of the cluster',
    )
  }
}
