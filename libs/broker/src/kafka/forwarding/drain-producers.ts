import { type Clock, delay } from '@sluice/foundation'
import type { Logger } from 'pino'
import type { KafkaClient } from '../kafka-client.js'
import type { KafkaConnection } from '../kafka-connection.js'
import { HOLD_MS_MAX, type ResponseHolds } from './response-holds.js'

type Producer = Pick<KafkaConnection, 'client' | 'activity' | 'end'>

interface Parts {
  /** The open connections. A closed one leaves the set. */
  readonly connections: ReadonlySet<Producer>
  readonly holds: Pick<ResponseHolds, 'holdElsewhere'>
  readonly clock: Clock
  readonly logger: Pick<Logger, 'error'>
}

const POLL_MS = 10
const LOGGED_IDS_MAX = 20
/** How long a producer must be silent after a response, to show that it waits for another broker. */
const QUIET_MS = 35
/** How long to wait for a producer's next request. One that has been idle for longer is disconnected at once. */
const NEXT_REQUEST_MS = 1000
/** A redirect is repeated, because the refreshed metadata may still have named this broker. */
const REDIRECT_MS = 1000
/** Leaves time within the hold for the producers to notice. */
const BUSY_MS_MAX = HOLD_MS_MAX - 500
/** The drain ends when no batch has been forwarded for this long. It includes the requests that crossed the end of their connection. */
export const STALLED_MS = 5000
/** Ends the drain of a producer that ignores redirects. Compose and Helm allow a broker five minutes to stop. */
export const DRAIN_MS_MAX = 240_000

/**
 * Disconnects the producers of a stopping broker between two of their requests. KafkaJS can lose a request that fails in
 * flight, but recovers safely from a rejected connection, so the listeners must be closed already.
 *
 * A producer that awaits each call is paused by the other brokers. One whose calls overlap never pauses, and may have more
 * requests queued. It is redirected instead, and stays connected until those have arrived.
 *
 * Other clients resend a batch that gets no response, so none of theirs is stored unless it can be confirmed.
 * @returns false if there was no producer
 */
export async function drainProducers({ connections, holds, clock, logger }: Parts): Promise<boolean> {
  const ended = new Set<Producer>()
  const producers = () =>
    [...connections].filter(
      (one) => one.client.forwardedId !== undefined && (one.client.mayNotResend || !ended.has(one)),
    )
  if (producers().length === 0) return false
  const awaiting = producers().filter(({ client }) => !client.hasOverlappingCalls && !isRedirected(client))
  await holds.holdElsewhere(awaiting.map(({ client }) => client.forwardedId!))
  const heldAt = clock.monotonic()
  let redirectAt = heldAt
  const isProgressing = (now: number): boolean =>
    producers().some(
      ({ client }) =>
        now - Math.max(heldAt, client.hasOverlappingCalls ? client.forwardedAt : heldAt) < STALLED_MS,
    )
  for (let now = heldAt; isProgressing(now) && now - heldAt < DRAIN_MS_MAX; now = clock.monotonic()) {
    if (now >= redirectAt) {
      for (const { client } of producers()) client.needsRedirect = client.hasOverlappingCalls
      redirectAt = now + REDIRECT_MS
    }
    for (const connection of producers()) {
      const { client } = connection
      const isEnding = mayDisconnect(connection, heldAt, now)
      if (isEnding || isRedirected(client) || now - heldAt >= BUSY_MS_MAX) client.isDismissed = true
      if (!isEnding) continue
      ended.add(connection)
      connection.end()
    }
    await delay(POLL_MS)
  }
  const busy = producers().filter(({ client }) => client.plainCount > 0)
  if (busy.length > 0) {
    const clientIds = [...new Set(busy.map(({ client }) => client.forwardedId))].slice(0, LOGGED_IDS_MAX)
    logger.error(
      { clientIds },
      'stopping before these KafkaJS producers have sent their backlog; they can lose messages as in a crash',
    )
  }
  await holds.holdElsewhere([])
  return true
}

/** True if the client leaves after a rejection, so it needs no pause. */
function isRedirected({ library, mayNotResend }: KafkaClient): boolean {
  return library === 'sarama' && !mayNotResend
}

function mayDisconnect(
  { client, activity: { startedAt, idleSince } }: Producer,
  heldAt: number,
  now: number,
): boolean {
  if (client.hasOverlappingCalls) return idleSince !== undefined && now - idleSince >= NEXT_REQUEST_MS
  // kafka-python discards a response that it reads together with the end of the connection.
  if (!client.mayNotResend && (idleSince === undefined || now - idleSince < QUIET_MS)) return false
  if (isRedirected(client)) return true
  if (idleSince === undefined) return now - heldAt >= BUSY_MS_MAX
  // A transaction's send is also silent while it adds its partitions elsewhere, so it gets time to reach a held response.
  if (client.isTransactional) return now - heldAt >= NEXT_REQUEST_MS
  return (
    (startedAt >= heldAt && now - idleSince >= QUIET_MS) ||
    heldAt - idleSince >= NEXT_REQUEST_MS ||
    now - heldAt >= NEXT_REQUEST_MS
  )
}
