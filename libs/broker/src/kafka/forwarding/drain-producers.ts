import { type Clock, delay } from '@sluice/foundation'
import type { KafkaConnection } from '../kafka-connection.js'
import { HOLD_MS_MAX, type ResponseHolds } from './response-holds.js'

interface Parts {
  /** The open connections. A closed one leaves the set. */
  readonly connections: ReadonlySet<Pick<KafkaConnection, 'client' | 'activity' | 'end'>>
  readonly holds: Pick<ResponseHolds, 'holdElsewhere'>
  readonly clock: Clock
}

const POLL_MS = 10
/** How long a producer must be silent after a response, to show that it waits for another broker. */
const QUIET_MS = 35
/** How long to wait for a producer's next request. One that has been idle for longer is disconnected at once. */
const NEXT_REQUEST_MS = 1000
/** Leaves time within the hold for the producers to notice. */
const BUSY_MS_MAX = HOLD_MS_MAX - 500
/** Includes the time to store the requests that crossed the end of their connection. */
export const DRAIN_MS_MAX = 3000

/**
 * Disconnects the producers of a stopping broker between two of their requests. KafkaJS can lose a request that fails in
 * flight, but recovers safely from a rejected connection, so the listeners must be closed already.
 */
export async function drainProducers({ connections, holds, clock }: Parts): Promise<void> {
  const producers = () => [...connections].filter(({ client }) => client.forwardedId !== undefined)
  if (producers().length === 0) return
  await holds.holdElsewhere(producers().map(({ client }) => client.forwardedId!))
  const heldAt = clock.monotonic()
  for (let now = heldAt; producers().length > 0 && now - heldAt < DRAIN_MS_MAX; now = clock.monotonic()) {
    for (const connection of producers()) {
      const { startedAt, idleSince } = connection.activity
      const isDue =
        idleSince === undefined
          ? now - heldAt >= BUSY_MS_MAX
          : (startedAt >= heldAt && now - idleSince >= QUIET_MS) ||
            heldAt - idleSince >= NEXT_REQUEST_MS ||
            now - heldAt >= NEXT_REQUEST_MS
      if (isDue) connection.end()
    }
    await delay(POLL_MS)
  }
  await holds.holdElsewhere([])
}
